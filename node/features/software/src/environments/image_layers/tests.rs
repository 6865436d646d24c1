use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use proptest::collection::vec;
use proptest::sample::select;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use super::*;

/// A layer from entries such as `file`, `dir/`, `link>target` and `hard=target`. Each file holds `mark` and its number.
fn layer(entries: &str, mark: usize) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (number, entry) in entries.split(' ').enumerate() {
        let (name, target) = entry.split_once(['>', '=']).unwrap_or((entry, ""));
        let (kind, content) = match entry.as_bytes().get(name.len()) {
            Some(b'>') => (EntryType::Symlink, String::new()),
            Some(_) => (EntryType::Link, String::new()),
            None if name.ends_with('/') => (EntryType::Directory, String::new()),
            None => (EntryType::Regular, format!("{mark}.{number}")),
        };
        let mut header = tar::Header::new_ustar();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_link_name_literal(target).unwrap();
        header.set_entry_type(kind);
        header.set_size(content.len() as u64);
        header.set_mode([0o4755, 0o750, 0o1777][number % 3]);
        header.set_mtime(1000 + number as u64);
        header.set_cksum();
        archive.append(&header, content.as_bytes()).unwrap();
    }
    archive.into_inner().unwrap()
}

fn unpack(root: &Path, layers: &[Vec<u8>], limit: ImageSize) -> io::Result<()> {
    fs::create_dir(root)?;
    let mut unpacker = LayerUnpacker::new(root, limit, &|| false);
    layers.iter().try_for_each(|layer| unpacker.apply(&layer[..]))
}

/// All entries below a directory, with these bits of their modes.
fn listing(root: &Path, mode_bits: u32) -> BTreeMap<PathBuf, String> {
    let mut all = BTreeMap::new();
    let list = |path: &Path, about: &fs::Metadata| {
        let file = about.is_file().then(|| (fs::read_to_string(path).unwrap(), about.mtime(), about.nlink()));
        let details = format!("{:o} {:?} {file:?}", about.mode() & mode_bits, path.read_link().ok());
        all.extend((path != root).then(|| (path.strip_prefix(root).unwrap().to_owned(), details)));
        Ok(())
    };
    super::super::files::walk(root, list).unwrap();
    all
}

/// Images of three layers, each with some of these entries.
fn images(entries: &str, count: usize) -> impl Iterator<Item = (Vec<String>, Vec<Vec<u8>>)> + use<> {
    let entries = select(Vec::from_iter(entries.split_whitespace().map(str::to_owned)));
    let (image, mut runner) = (vec(vec(entries, 1..6).prop_map(|it| it.join(" ")), 3), TestRunner::deterministic());
    (0..count).map(move |_| {
        let texts = image.new_tree(&mut runner).unwrap().current();
        let layers = texts.iter().enumerate().map(|(mark, text)| layer(text, mark)).collect();
        (texts, layers)
    })
}

#[test]
fn no_name_link_or_whiteout_reaches_outside() {
    let dir = tempfile::tempdir().unwrap();
    let (out, root) = (dir.path().join("out"), dir.path().join("root"));
    unpack(&out, &[layer("f d/f", 9)], ImageSize::MAX).unwrap();
    let entries = "l>OUT l>../out l>.. l>m m>OUT/f m>l/d l/f l/new l/out/f l/ l/d/ m m/f OUT/f ../out/f a/../../out/new
        l/.wh.f l/.wh..wh..opq ../.wh.out .wh... .wh.. .wh.l h=OUT/f h=../out/f h=l/f h=m h .>OUT ..>OUT ../";
    let before = listing(dir.path(), 0o7777);
    for (texts, layers) in images(&entries.replace("OUT", out.to_str().unwrap()), 1000) {
        drop(unpack(&root, &layers, ImageSize::MAX));
        let mut after = listing(dir.path(), 0o7777);
        after.retain(|path, _| !path.starts_with("root"));
        assert!(is_directory(&root) && after == before, "{texts:?}");
        remove_path(&root).unwrap();
    }
}

#[test]
fn damage_and_limits_are_named() {
    let mut long_name = tar::Builder::new(Vec::new());
    long_name.append_data(&mut tar::Header::new_gnu(), "a".repeat(2 << 20), io::empty()).unwrap();
    for (layer, bytes, cause) in [
        (layer("a b c", 0), 1024, "5 files with 1"),
        (layer("a/b/c/d/e/f", 0), 1 << 30, "5 files with 1"),
        (layer("a>a a/f", 0), 1 << 30, "more than 256 names"),
        (layer("a", 0)[..513].to_vec(), 1 << 30, "end of file"),
        (long_name.into_inner().unwrap(), 1 << 30, "a header is longer"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let error = unpack(&dir.path().join("root"), &[layer], ImageSize { bytes, entries: 5 }).unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn a_layer_may_end_with_its_last_file_but_not_inside_it() {
    let whole = layer("a b", 7);
    let end = 3 * 512 + "7.1".len();
    for (length, is_complete) in [(end, true), (end - 1, false), (2 * 512 + 100, false)] {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        let unpacked = unpack(&root, &[whole[..length].to_vec()], ImageSize::MAX);
        assert_eq!(unpacked.is_ok(), is_complete, "{length}: {unpacked:?}");
        assert_eq!(fs::read(root.join("b")).is_ok_and(|text| text == b"7.1"), is_complete);
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs umoci"]
    fn generated_layers_give_the_files_that_umoci_gives() {
        rc_rig::needs!(Program("umoci"));
        let entries =
            "a/ a/b/ ./a/f a/b/f a/b/g /c/ c/f f f/ ../g l>a l>/c l>../../a/b l/ l/f l/g a/m>../c a/m/g c>a/b h=f
        c/h=l/f .wh.a .wh.l .wh.f a/.wh.b l/.wh.f a/.wh..wh..opq c/.wh..wh..opq a/b/.wh..wh..opq";
        let script = "umask 022; umoci init --layout i; umoci new --image i:t
        for n in 0 1 2; do umoci raw add-layer --image i:t $n; done; umoci raw unpack --rootless --image i:t theirs";
        let mut compared = 0;
        for (texts, layers) in images(entries, 150) {
            let dir = tempfile::tempdir().unwrap();
            for (number, layer) in layers.iter().enumerate() {
                fs::write(dir.path().join(number.to_string()), layer).unwrap();
            }
            let ours = unpack(&dir.path().join("ours"), &layers, ImageSize::MAX);
            let theirs = Command::new("sh").args(["-ec", script]).current_dir(&dir).output().unwrap();
            assert_eq!(ours.is_ok(), theirs.status.success(), "{texts:?}: {ours:?} {theirs:?}");
            if ours.is_ok() {
                compared += 1;
                assert_eq!(
                    listing(&dir.path().join("ours"), 0o7777),
                    listing(&dir.path().join("theirs"), 0o1777),
                    "{texts:?}"
                );
            }
        }
        assert!(compared > 50, "{compared}");
    }
}
