//! Real software from conda-forge and PyPI on hosts that differ, of which only one reaches the sources.

use crate::testbed::lan::{Lan, note};
use crate::testbed::net::Family;
use crate::testbed::proxy::connect_first_host;

const THUMB: &str = "\
# /// script
# requires-python = \">=3.12\"
# dependencies = [\"pillow\"]
# ///
import sys
from PIL import Image
image = Image.new('RGB', (800, 600))
image.thumbnail((80, 80))
print(image.size, sys.version_info[1])
";

const TEST: &str = "import numpy\ndef test_sum(): assert numpy.arange(5).sum() == 10\n";

#[test]
#[ignore = "downloads 400 MB from conda-forge and PyPI, and needs 4 GB of disk"]
fn software_reaches_hosts_without_internet() {
    let mut lan = Lan::new(3, Family::Both);
    let mut proxy = connect_first_host(&mut lan);
    // The first has only micromamba, the second nothing, the third its own Python.
    let lacking = [
        &["ff[mp]*", "uv", "python*"][..],
        &["ff[mp]*", "uv", "python*", "micromamba"],
        &["ff[mp]*", "uv", "micromamba"],
    ];
    for (host, programs) in lan.hosts.iter().zip(lacking) {
        programs.iter().for_each(|program| host.hide(program));
    }
    lan.start_cluster(|_| ["--allow", "command,software"].map(String::from).into());
    let user = &lan.hosts[1];
    user.run("mkdir project");
    let say = |line: &str| {
        let said = user.say(&format!("cd project && {line}"));
        note(&format!("$ {line}\n{}{}", said.err, said.out));
        said
    };
    let run = |line: &str| Some(say(line)).filter(|said| said.code == 0).unwrap_or_else(|| panic!("{line}")).out;
    for (name, text) in [("thumb.py", THUMB), ("test_sum.py", TEST), ("requirements.txt", "numpy>=2\npytest\n")] {
        user.write(&format!("project/{name}"), text);
    }
    // One grey frame of 16 by 16 pixels; ffmpeg goes by the content of a file, not by its name.
    let film = [b"YUV4MPEG2 W16 H16 F25:1 C420\nFRAME\n".as_slice(), &[128; 384]].concat();
    ["a", "b", "c"].iter().for_each(|name| user.write(&format!("project/{name}.avi"), &film));

    assert!(say("rc-node exec -- ffprobe a.avi").err.contains("add --with local:ffprobe"));
    run("rc-node map --with ffmpeg 'ffmpeg -i {} {.}.mp4' *.avi 2>map.log || { cat map.log; false; }");
    assert_eq!(run("grep -l ftyp *.mp4"), "a.mp4\nb.mp4\nc.mp4\n");
    assert!(run("grep '^rc-node' map.log").contains("on attic: downloading"));
    assert_eq!(
        run("rc-node exec --with python=3.13 --with pip:pillow --in thumb.py -- python thumb.py"),
        "(80, 60) 13\n"
    );
    assert!(run("rc-node exec --in . --with @requirements.txt -- python -m pytest").contains("1 passed"));
    assert!(run("rc-node exec --script thumb.py").starts_with("(80, 60) "));
    let listed = run("rc-node software ls");
    assert!(["ffmpeg", "pillow", "numpy"].iter().all(|name| listed.contains(name)), "{listed}");

    drop(proxy.stdin.take());
    proxy.wait().expect("it was a child");
    let everywhere = run("rc-node exec --all --script thumb.py");
    assert_eq!(everywhere.matches("(80, 60)").count(), 3, "{everywhere}");
}
