use super::*;
use std::fs;

fn layout(here: &Path, typed: &str, command: &str, outs: &[&str]) -> JobLayout {
    let flags = FileFlags { outs: outs.iter().map(ToString::to_string).collect(), ..FileFlags::default() };
    JobLayout::new(here, &[typed.into()], 1, &CommandTemplate::read(command, 1).unwrap(), &flags).unwrap()
}

#[test]
fn the_same_paths_lead_to_file_and_results() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().canonicalize().unwrap();
    let here = root.join("home/project");
    for dir in ["home/project/in", "home/in", "home/small", "media/in"] {
        fs::create_dir_all(root.join(dir)).unwrap();
    }
    // The file as it was typed, the command, the payload's path of the file, the file's name for the command.
    let media = root.join("media/in/a.jpg").display().to_string();
    for (typed, command, input, word) in [
        ("a.jpg", "x", "files/a.jpg", "a.jpg"),
        ("./in//a.jpg", "x {} missing/{/}", "files/in/a.jpg", "./in//a.jpg"),
        ("in/a.jpg", "x {} ../small/{/}", "files/project/in/a.jpg", "in/a.jpg"),
        ("../in/a.jpg", "x", "files/in/a.jpg", "../in/a.jpg"),
        (&media, "x", "files/media/in/a.jpg", "../../media/in/a.jpg"),
    ] {
        let layout = layout(&here, typed, command, &[]);
        assert_eq!(
            (&*layout.there(&layout.named[0].path), &*layout.words[0]),
            (input.as_bytes(), word.as_bytes()),
            "{typed}"
        );
        let result = layout.back(&Path::new(input).with_extension("png")).unwrap();
        assert_eq!(result, real_file(&here, Path::new(typed)).unwrap().with_extension("png"));
        assert!(layout.is_wanted(&result), "{typed}");
    }

    let is_wanted =
        |layout: &JobLayout, path: &str| layout.back(Path::new(path)).is_some_and(|path| layout.is_wanted(&path));
    let up = layout(&here, "in/a.jpg", "x {} ../small/{/} >.log", &[]);
    assert!(is_wanted(&up, "files/small/a.jpg") && is_wanted(&up, "files/project/.log"));
    for other in ["files/other/a.jpg", "files/project/.git/hooks/x", "files/a", "elsewhere/a"] {
        assert!(!is_wanted(&up, other), "{other}");
    }
    let hidden = layout(&here, "in/.a.jpg", "x", &[]);
    assert!(is_wanted(&hidden, "files/.a.png") && !is_wanted(&hidden, "files/.b"));

    let chosen = layout(&here, "../in/[a].wav", "x", &[".git/*", "{.}.mp3"]);
    assert_eq!(chosen.patterns(false), ["files/project/.git/*", "files/in/\\[a\\].mp3"]);
    assert!(is_wanted(&chosen, "files/project/.git/x") && is_wanted(&chosen, "files/in/[a].mp3"));
    assert!(!is_wanted(&chosen, "files/project/x") && !is_wanted(&chosen, "files/in/a.mp3"));
    assert_eq!(layout(&here, "a", "x", &[&"x".repeat(300)]).patterns(false), ["files/**"]);
}
