use super::*;
use clap::{Args, Command};

fn changed(text: &str, name: &str, value: Option<&str>) -> Option<String> {
    let key = SettingKey::find(name).unwrap();
    let toml = value.map(|value| key.to_toml(&[value.to_owned()]).unwrap());
    let text = ConfigText(text.to_owned()).with(&key, toml.as_deref())?;
    assert_eq!(text.get(&key).as_deref(), value, "{text:?}");
    Some(text.0)
}

#[test]
fn only_the_setting_changes_and_every_comment_stays() {
    for (before, name, value, after) in [
        ("", "name", Some("a \"b\" \\ #\n"), "name = \"a \\\"b\\\" \\\\ #\\u000A\"\n"),
        ("# mine", "speed", Some("5"), "# mine\nspeed = 5\n"),
        ("# a\nname='x' # b\n# c\n", "name", Some("y"), "# a\nname=\"y\" # b\n# c\n"),
        ("# a\nname='x' # b\n# c\n", "name", None, "# a\n# b\n# c\n"),
        ("name='x'\r\nspeed=1\r\n", "name", None, "speed=1\r\n"),
        ("name='x'\r\n\r\n[policy]\r\n", "no-mdns", Some("true"), "name='x'\r\nno_mdns = true\r\n\r\n[policy]\r\n"),
        ("[policy]\n", "tag", Some("a,b"), "tags = [\"a\", \"b\"]\n[policy]\n"),
        ("tags = [ # a\n 'x#', # b\n] # c\n", "tags", Some("y"), "# a\n# b\ntags = [\"y\"] # c\n"),
        ("name='x'", "policy.cpu.max", Some("50"), "name='x'\n\n[policy]\ncpu.max = 50\n"),
        ("[policy] # a\n[handlers]\n", "cpu.max", Some("off"), "[policy] # a\ncpu.max = \"off\"\n[handlers]\n"),
        ("[policy.temp]\nmax=9\n", "temp.resume", Some("5"), "[policy.temp]\nmax=9\nresume = 5\n"),
        ("[policy.temp]\nmax=9\n", "cpu.max", Some("5"), "[policy.temp]\nmax=9\n\n[policy]\ncpu.max = 5\n"),
        ("policy.temp.max=9\n", "cpu.max", Some("5"), "policy.cpu.max = 5\npolicy.temp.max=9\n"),
        ("[policy]\n'cpu.max'=9\n", "cpu.max", Some("5"), "[policy]\n'cpu.max'=5\n"),
        ("policy={cpu.max=9}", "cpu.max", Some("5"), "policy={cpu.max=5}"),
        ("speed=1", "name", None, "speed=1"),
    ] {
        assert_eq!(changed(before, name, value).as_deref(), Some(after), "{before:?}");
    }
    assert_eq!(changed("policy={mem.max=1, cpu.max=9}", "cpu.max", None), None);
    assert_eq!(changed("name = ", "name", Some("x")), None);
}

#[test]
fn every_flag_has_a_key_that_gives_the_same_setting() {
    let flags = SettingsLayer::augment_args(Command::new("run"));
    for flag in flags.get_arguments().filter(|flag| flag.get_id() != "policy" && !flag.is_hide_set()) {
        let name = flag.get_long().unwrap();
        let is_switch = flag.get_num_args().is_some_and(|values| values.max_values() == 0);
        let (argument, value) = if is_switch { (format!("--{name}"), "true") } else { (format!("--{name}=7"), "7") };
        let typed = flags.clone().try_get_matches_from(["run", &argument]).unwrap();
        let typed: SettingsLayer = clap::FromArgMatches::from_arg_matches(&typed).unwrap();
        assert_eq!(file::parse(Path::new("x"), &changed("", name, Some(value)).unwrap()).unwrap(), typed, "{name}");
        assert_eq!(SettingKey::find(name).unwrap().value_in(&argument), Some(value));
    }
    assert_eq!(SettingKey::find("allow").unwrap().value_in("--allowed-path=/a"), None);
}

#[test]
#[cfg(unix)]
fn the_file_keeps_its_link_and_its_mode() {
    use std::os::unix::fs::{PermissionsExt, symlink};
    let dir = tempfile::tempdir().unwrap();
    let (real, link) = (dir.path().join("new/real.toml"), dir.path().join("link.toml"));
    let save = |path: &Path| ConfigFile::open(path, true).unwrap().save(&ConfigText("speed = 1\n".to_owned()));
    let mode = || fs::metadata(&real).unwrap().permissions().mode() & 0o777;
    save(&real).unwrap();
    assert_eq!(mode(), 0o600);
    fs::set_permissions(&real, fs::Permissions::from_mode(0o644)).unwrap();
    symlink(&real, &link).unwrap();
    save(&link).unwrap();
    assert_eq!((mode(), link.is_symlink()), (0o644, true));
}
