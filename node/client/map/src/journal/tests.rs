use super::*;

/// A current directory, which is the data directory, too.
struct Dir(tempfile::TempDir);

impl Dir {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn put(&self, name: &str, text: &str) -> FileVersion {
        fs::write(self.path(name), text).unwrap();
        let stamp = ShortHash::stamp_at(&self.path(name)).unwrap();
        FileVersion::new(self.0.path(), &self.path(name), stamp, &hash_of(&self.path(name)).unwrap())
    }

    fn done(&self, name: &str) -> JournalEntry {
        JournalEntry::new(&self.path(name), Some(self.put(name, name).stamp), FileState::Done)
    }

    fn open(&self) -> MapJournal {
        MapJournal::of_map(self.0.path(), &[b"wc".to_vec()], self.0.path(), BTreeMap::new()).unwrap()
    }

    fn verdict(&self, name: &str) -> Option<JournalVerdict> {
        Some(
            self.open()
                .known(ShortHash::of_path(&self.path(name)), ShortHash::stamp_at(&self.path(name)))?
                .verdict
                .clone(),
        )
    }

    fn watch(&self, names: &[&str]) -> Result<MapJournal, MapError> {
        let found = || names.iter().map(|name| (name.into(), ShortHash::stamp_at(&self.path(name)).unwrap())).collect();
        let dir = self.0.path();
        MapJournal::of_watch(dir, &[b"wc".to_vec()], (Path::new(""), dir), dir, BTreeMap::new(), found)
    }
}

#[test]
fn a_file_is_done_while_all_that_it_depends_on_is_the_same() {
    let dir = Dir(tempfile::tempdir().unwrap());
    let outdated = |why: &str| Some(JournalVerdict::Outdated { why: why.to_owned(), added_to: None });
    let (read, wrote) = (vec![dir.put("tool", "1"), dir.put("all", "1")], vec![dir.put("a.out", "1")]);
    let mut journal = dir.open();
    journal.add(JournalEntry { read, wrote, ..dir.done("a") }, 1).unwrap();
    journal.add(JournalEntry { wrote: vec![dir.put("all", "12")], ..dir.done("b") }, 2).unwrap();
    // As after a crash in the middle of a line.
    journal.writer().unwrap().write_all(b"{\"file\":\"02").unwrap();
    File::open(dir.path("tool")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(dir.verdict("a"), Some(JournalVerdict::DONE));
    fs::remove_file(dir.path("a.out")).unwrap();
    assert_eq!(dir.verdict("a"), outdated("a.out is gone"));
    dir.put("tool", "2");
    assert_eq!(dir.verdict("a"), outdated("tool has changed"));
    dir.put("a", "longer");
    assert_eq!(dir.verdict("a"), None);

    let mut anew = dir.open();
    anew.add(JournalEntry { is_changed: true, ..dir.done("c") }, 1).unwrap();
    anew.begin_anew();
    assert_eq!(dir.verdict("b"), Some(JournalVerdict::DONE), "nothing was done since");
    anew.add(dir.done("d"), 1).unwrap();
    assert_eq!((dir.verdict("b"), dir.verdict("d")), (None, Some(JournalVerdict::DONE)));
    assert_eq!(dir.verdict("c"), Some(JournalVerdict::Superseded), "it must not be changed twice");
}

#[test]
fn journals_of_older_versions_are_continued() {
    let dir = Dir(tempfile::tempdir().unwrap());
    for name in ["a", "b"] {
        dir.put(name, "1");
        File::open(dir.path(name)).unwrap().set_modified(std::time::UNIX_EPOCH + Duration::from_secs(1)).unwrap();
    }
    // Length, date in nanoseconds, and name.
    let key = blake3::hash(&[&1_u64.to_le_bytes()[..], &1_000_000_000_u128.to_le_bytes(), b"a"].concat());
    fs::write(dir.open().path, format!("\n-\n{}\n", &key.to_hex()[..32])).unwrap();
    let was_done = |name: &str| dir.open().is_done_without_entry(name.as_ref(), &dir.path(name).metadata().unwrap());
    assert_eq!(["a", "b"].map(was_done), [true, false]);
    let watch = dir.watch(&["a", "b"]).unwrap();
    let is_new =
        |name: &str| watch.known(ShortHash::of_path(&dir.path(name)), ShortHash::stamp_at(&dir.path(name))).is_none();
    assert_eq!(["a", "b"].map(is_new), [false, true]);
    assert!(dir.watch(&[]).unwrap_err().to_string().contains("already"));
}

#[test]
fn watch_forgets_nothing_however_long_it_has_rested() {
    let dir = Dir(tempfile::tempdir().unwrap());
    dir.put("old", "1");
    let path = dir.watch(&["old"]).unwrap().path;
    File::open(path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    dir.open();
    dir.put("new", "1");
    let watch = dir.watch(&["old", "new"]).unwrap();
    let is_new =
        |name: &str| watch.known(ShortHash::of_path(&dir.path(name)), ShortHash::stamp_at(&dir.path(name))).is_none();
    assert_eq!(["old", "new"].map(is_new), [false, true]);
}

#[test]
fn digests_are_written_as_in_the_journals_of_earlier_versions() {
    // Some of these begin with a zero.
    for bytes in &Vec::from_iter((0..100).map(|byte| [byte])) {
        let text = &blake3::hash(bytes).to_hex()[..32];
        assert_eq!(String::from(ShortHash::of(bytes)), text);
        assert_eq!(ShortHash::of_hex(text.as_bytes()), Some(ShortHash::of(bytes)));
    }
}

#[test]
fn an_unconfirmed_result_is_lost_if_it_is_older_than_its_entry_and_edited_if_it_is_newer() {
    let dir = Dir(tempfile::tempdir().unwrap());
    let mut journal = dir.open();
    journal.add(JournalEntry { wrote: vec![dir.put("out", "1")], ..dir.done("a") }, 1).unwrap();
    let is_done_with = |date| {
        File::options().write(true).open(dir.path("out")).unwrap().set_modified(date).unwrap();
        matches!(dir.verdict("a"), Some(JournalVerdict::Done { altered: Some(_) }))
    };

    assert!(is_done_with(SystemTime::now() + Duration::from_secs(1)));
    assert!(!is_done_with(SystemTime::UNIX_EPOCH));
    journal.confirm(journal.mark()).unwrap();
    assert!(is_done_with(SystemTime::UNIX_EPOCH));
}
