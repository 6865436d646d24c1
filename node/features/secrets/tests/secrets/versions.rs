//! The versions of a secret that devices accept, the tasks that get its value, and the devices that it is for.

use rc_node_secrets::{
    AudienceStamps, DeviceFacts, DeviceIdentity, NewVersion, ReleaseError, SecretAudience, SecretVault, SecretVersion,
};
use serde_json::json;
use std::collections::BTreeSet;
use tempfile::TempDir;

fn vault(dir: &TempDir, seed: u8) -> SecretVault {
    SecretVault::open(dir.path().join(seed.to_string()), DeviceIdentity::new(&[seed; 32]), true)
}

fn audience(readers: &[&SecretVault]) -> SecretAudience {
    SecretAudience { readers: readers.iter().map(|it| it.identity().key()).collect(), submitters: BTreeSet::new() }
}

/// A version whose value is its number; its author has adopted it.
fn version(by: &SecretVault, number: u8, readers: &[&SecretVault], kept: Option<&[&str]>) -> SecretVersion {
    let still_approved = kept.map(|kept| kept.iter().map(ToString::to_string).collect());
    let new =
        NewVersion { name: "K", number: number.into(), audience: audience(readers), value: &[number], still_approved };
    let version = by.make(new).unwrap();
    assert!(by.adopt(&version));
    version
}

/// Shows a device these versions, and returns the value that it has then.
fn shown(to: &SecretVault, versions: &[&SecretVersion]) -> Option<u8> {
    let newest = to.newest("K", versions.iter().map(|version| &version.head));
    versions.iter().filter(|version| Some(&version.head) == newest.as_ref()).for_each(|version| _ = to.adopt(version));
    to.value("K").map(|value| value[0])
}

#[test]
fn only_a_named_device_replaces_or_removes_a_secret() {
    let dir = tempfile::tempdir().unwrap();
    let [attic, nas, stranger] = [1, 2, 3].map(|seed| vault(&dir, seed));
    let first = version(&attic, 1, &[&attic, &nas], None);
    assert_eq!([shown(&nas, &[&first]), shown(&stranger, &[&first])], [Some(1), None]);
    let (replaced, removed) = (version(&stranger, 8, &[&stranger, &nas], None), version(&stranger, 9, &[], None));
    let mut impostor = replaced.clone();
    impostor.head.author = attic.identity().key();
    let mut widened = version(&attic, 2, &[&attic, &nas], None);
    let second = widened.clone();
    widened.head.audience.submitters.insert(stranger.identity().key());
    let swapped = SecretVersion { head: second.head.clone(), content: first.content.clone() };
    for forged in [&replaced, &removed, &impostor, &widened, &swapped] {
        assert_eq!(shown(&nas, &[forged]), Some(1));
        assert_eq!(shown(&vault(&dir, 2), &[forged]), Some(1), "after a restart");
    }
    assert_eq!(shown(&nas, &[&replaced, &second, &removed]), Some(2));
    assert_eq!(shown(&nas, &[&first]), Some(2), "an old version does not come back");
    assert_eq!(shown(&nas, &[&version(&attic, 3, &[], None)]), None);
    assert_eq!(shown(&nas, &[&second]), None, "nor after a removal");
    assert_eq!(shown(&nas, &[&replaced]), Some(8), "the name is free again");
}

#[test]
fn an_author_cannot_hide_that_it_knows_the_approval_key() {
    let dir = tempfile::tempdir().unwrap();
    let [nas, stranger] = [1, 2].map(|seed| vault(&dir, seed));
    let new = NewVersion { name: "K", number: 1, audience: audience(&[&nas]), value: b"1", still_approved: None };
    assert_eq!(shown(&nas, &[&stranger.make(new).unwrap()]), None);
}

#[test]
fn a_device_that_was_away_accepts_an_author_that_was_named_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let [attic, away, new] = [1, 2, 3].map(|seed| vault(&dir, seed));
    shown(&away, &[&version(&attic, 1, &[&attic, &away], None)]);
    shown(&new, &[&version(&attic, 2, &[&attic, &away, &new], None)]);
    assert_eq!(shown(&away, &[&version(&new, 3, &[&away, &new], Some(&[]))]), Some(3));
}

#[test]
fn after_a_split_the_later_version_counts_on_both_sides() {
    let dir = tempfile::tempdir().unwrap();
    let [left, right] = [1, 2].map(|seed| vault(&dir, seed));
    let both = [&left, &right];
    let (earlier, later) = (version(&left, 1, &both, None), version(&right, 2, &both, None));
    assert_eq!(both.map(|side| shown(side, &[])), [Some(1), Some(2)]);
    assert_eq!(both.map(|side| shown(side, &[&later, &earlier])), [Some(2); 2]);
}

#[test]
fn approvals_outlast_a_new_value_and_end_with_their_key() {
    let dir = tempfile::tempdir().unwrap();
    let [attic, phone] = [1, 2].map(|seed| vault(&dir, seed));
    shown(&phone, &[&version(&attic, 1, &[&attic, &phone], None)]);
    let proof = phone.approve("K", "task").unwrap();
    version(&attic, 2, &[&attic, &phone], None);
    assert_eq!(attic.release("K", "task", &proof), Ok(vec![2]));
    assert_eq!(attic.release("K", "other", &proof), Err(ReleaseError::NotApproved));
    assert_eq!(attic.release("L", "task", &proof), Err(ReleaseError::Missing));
    let without = version(&attic, 3, &[&attic], Some(&["schedule"]));
    assert_eq!(attic.release("K", "task", &proof), Err(ReleaseError::NotApproved));
    assert_eq!(attic.release("K", "schedule", ""), Ok(vec![3]));
    assert_eq!((shown(&phone, &[&without]), phone.approve("K", "task")), (None, None));
}

#[test]
fn a_damaged_file_is_left_out_and_a_refusing_device_opens_no_value() {
    let dir = tempfile::tempdir().unwrap();
    let attic = vault(&dir, 1);
    let first = version(&attic, 1, &[&attic], None);
    let refusing = SecretVault::open(dir.path().join("1"), attic.identity().clone(), false);
    assert_eq!((refusing.readable().len(), refusing.value("K")), (0, None));
    let file = std::fs::read_dir(dir.path().join("1")).unwrap().next().unwrap().unwrap().path();
    std::fs::write(file, json!({"head": first.head}).to_string()).unwrap();
    let restarted = vault(&dir, 1);
    assert_eq!([shown(&restarted, &[]), shown(&restarted, &[&first])], [None, Some(1)]);
}

#[test]
fn the_default_leaves_out_phones_guests_and_devices_without_a_sandbox() {
    let device = |seed: u8, change: fn(&mut DeviceFacts)| {
        let key = DeviceIdentity::new(&[seed; 32]).key();
        let mut facts = DeviceFacts {
            id: key.id(),
            name: seed.to_string(),
            key: Some(key),
            accepts: Some(true),
            sandbox_level: Some(2),
            is_phone: false,
            is_guest: false,
        };
        change(&mut facts);
        facts
    };
    let all = [
        device(0, |it| it.is_phone = true),
        device(1, |it| it.sandbox_level = Some(1)),
        device(2, |it| it.is_phone = true),
        device(3, |it| it.is_guest = true),
        device(4, |it| it.sandbox_level = Some(0)),
        device(5, |it| it.accepts = Some(false)),
        device(6, |it| it.key = None),
        device(7, |it| it.sandbox_level = None),
    ];
    let names = |keys: &BTreeSet<_>| -> String {
        all.iter().filter(|it| it.key.is_some_and(|key| keys.contains(&key))).map(|it| it.name.as_str()).collect()
    };
    let shown =
        |chosen: Result<SecretAudience, String>| chosen.map(|it| names(&it.readers) + "/" + &names(&it.submitters));
    let named = |place: usize, force| shown(SecretAudience::default().with(&all, &[all[place].id], force));
    assert_eq!(shown(SecretAudience::by_default(&all, true)).unwrap(), "01/");
    assert_eq!([named(2, false), named(4, true), named(7, false)].map(Result::unwrap), ["2/0", "4/0", "7/0"]);
    for (place, force, why) in [(4, false, "add --force"), (5, true, "takes no secrets"), (6, true, "has not met")] {
        assert!(named(place, force).unwrap_err().contains(why), "{why}");
    }
    assert!(SecretAudience::by_default(&all[4..], false).unwrap_err().contains("add --force"));
    assert!(SecretAudience::default().with(&all[4..], &[all[7].id], false).unwrap_err().contains("add --force"));
    let with_guest = SecretAudience::default().with(&all, &[all[3].id, all[7].id], false).unwrap();
    assert_eq!([true, false].map(|keeps| shown(Ok(with_guest.remaining(&all[..7], keeps))).unwrap()), ["3/0", "/0"]);
}

#[test]
fn the_later_choice_of_devices_counts_whichever_version_has_the_later_value() {
    let dir = tempfile::tempdir().unwrap();
    let [laptop, nas, pi, stranger] = [1, 2, 3, 4].map(|seed| vault(&dir, seed));
    let made = |by: &SecretVault, number, readers: &[&SecretVault], named, shared: Option<u64>| {
        let mut stamps = AudienceStamps::named_at(named);
        shared.into_iter().for_each(|at| stamps.share(pi.identity().key(), at));
        let new = NewVersion { name: "K", number, audience: audience(readers), value: &[0], still_approved: None };
        by.make_with(new, stamps).unwrap()
    };
    let merged = |rival: SecretVersion| nas.merged_audience(&rival).map(|(audience, _)| audience);
    let (two, three) = ([&laptop, &nas], [&laptop, &nas, &pi]);

    assert!(nas.adopt(&made(&nas, 20, &two, 20, None)));
    assert_eq!(merged(made(&laptop, 2, &three, 1, Some(30))), Some(audience(&three)), "shared afterwards");
    assert_eq!(merged(made(&laptop, 2, &three, 1, Some(10))), None, "shared before the devices were named");
    assert_eq!(merged(made(&stranger, 2, &[&nas, &pi, &stranger], 1, Some(30))), None);

    assert!(nas.adopt(&made(&laptop, 40, &three, 1, None)));
    assert_eq!(merged(made(&nas, 20, &two, 20, None)), Some(audience(&two)), "a new value names no devices");
}
