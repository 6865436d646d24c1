//! The rules, from tables that a person can read: every case of two things that happen at the same time, and random sets
//! that a separate model has judged.

use proptest::prelude::*;
use rc_membership::{
    CertifiedRights, DeviceStanding, InvalidStatement, SecretKey, SignedStatement, StatementSet, VerificationKey,
};

/// The key of a device or, for `*`, the root key.
fn secret(name: char) -> SecretKey {
    SecretKey::new(&[name as u8; 32])
}

fn root() -> VerificationKey {
    secret('*').public()
}

/// Reads `a:M*`, `w:Wa` or `a!b+w`; `model.txt` explains them.
fn statement(text: &str) -> SignedStatement {
    let letters: Vec<char> = text.chars().collect();
    let device = secret(letters[0]).public();
    match letters[1..] {
        [':', role, by] => {
            let rights = if role == 'M' { CertifiedRights::MEMBER } else { CertifiedRights::WORKER };
            SignedStatement::certificate(root(), &secret(by), device, rights)
        }
        ['!', by, ref keeps @ ..] => {
            let keeps = keeps.iter().filter(|letter| **letter != '+').map(|name| secret(*name).public().device());
            SignedStatement::revocation(root(), &secret(by), device, keeps)
        }
        _ => panic!("{text}"),
    }
}

fn statements(text: &str) -> Vec<SignedStatement> {
    text.split_whitespace().map(statement).collect()
}

/// The devices that belong to the cluster, as in `a:M w:W`.
fn devices(statements: &StatementSet) -> String {
    let role = |name: char| match statements.view().standing(secret(name).public()) {
        DeviceStanding::In(rights) if rights.has(CertifiedRights::SIGN) => Some(format!("{name}:M")),
        DeviceStanding::In(_) => Some(format!("{name}:W")),
        _ => None,
    };
    ('a'..='z').filter_map(role).collect::<Vec<_>>().join(" ")
}

fn judged(text: &str) -> String {
    let mut all = StatementSet::new(root());
    all.merge(statements(text));
    devices(&all)
}

#[test]
fn what_happens_at_the_same_time_has_one_outcome() {
    let base = "a:M* b:M* w:Wa ";
    for (case, more, expected) in [
        ("a revokes b while b revokes a, each naming w", "b!a a!b+w", "w:W"),
        ("with a third member", "c:M* b!a a!b+w", "c:M w:W"),
        ("and the phrase decides for b", "b!a a!b+w a!*+b+w", "b:M w:W"),
        ("a lets x in while b revokes a", "x:Wa a!b+w", "b:M w:W"),
        ("and b approves x", "x:Wa a!b+w x:Wb", "b:M w:W x:W"),
        ("a revokes w while b revokes a", "w!a a!b+w", "b:M"),
        ("b and c revoke a, and know different devices", "c:M* y:Wa a!b+w+y a!c+w", "b:M c:M w:W"),
        ("two members revoke the same device", "w!a w!b", "a:M b:M"),
        ("w is let in again with its old key", "w!b w:Wa", "a:M b:M"),
        ("and with a new one", "w!b v:Wa", "a:M b:M v:W"),
        ("a thief with a makes a member", "t:Ma", "a:M b:M w:W"),
        ("lets a worker in, before b revokes a", "t:Wa a!b+w", "b:M w:W"),
        ("revokes everybody through a device that has not heard", "a!b+w b!a w!a", ""),
        ("and the phrase undoes it", "a!b+w b!a w!a a!*+b+w", "b:M w:W"),
        ("a thief with a and c, both revoked, vouches for his own key", "c:M* t:Wa a!b+w c!b a!c+t", "b:M"),
        ("rights add up", "w:M*", "a:M b:M w:M"),
        ("a worker revokes a member", "a!w", "a:M b:M w:W"),
        ("a worker lets a device in", "t:Ww", "a:M b:M w:W"),
        ("a device leaves", "w!w", "a:M b:M"),
    ] {
        assert_eq!(judged(&format!("{base}{more}")), expected, "{case}");
    }
}

#[test]
fn the_rules_agree_with_the_model() {
    let cases: Vec<_> = include_str!("model.txt").lines().filter(|line| !line.starts_with('#')).collect();
    assert!(cases.len() >= 400, "only {} cases", cases.len());
    for case in cases {
        let (given, expected) = case.split_once('=').expect("an answer");
        assert_eq!(judged(given), expected.trim(), "{given}");
    }
}

#[test]
fn a_device_that_is_out_learns_why() {
    let mut all = StatementSet::new(root());
    all.merge(statements("a:M* b:M* w:Wa x:Wa y:Wb a!b+w"));
    let standing = |name| all.view().standing(secret(name).public());
    assert_eq!(
        (standing('a'), standing('x'), standing('z')),
        (DeviceStanding::Revoked, DeviceStanding::Waiting, DeviceStanding::Unknown)
    );
    for (name, expected) in [('a', DeviceStanding::Revoked), ('x', DeviceStanding::Waiting)] {
        let mut told = StatementSet::new(root());
        told.merge(all.reasons(secret(name).public()));
        assert_eq!(told.view().standing(secret(name).public()), expected, "{name} comes to the same conclusion");
        assert_eq!(told.view().standing(secret('y').public()), DeviceStanding::Unknown, "{name} learns nothing else");
    }
    // A device that has met nobody for long shows its papers, and the others know enough to judge them.
    let mut other = StatementSet::new(root());
    other.merge(statements("b:M*"));
    other.merge(all.papers(secret('w').public()));
    assert_eq!(other.view().standing(secret('w').public()), DeviceStanding::In(CertifiedRights::WORKER));
}

#[test]
fn one_key_fills_no_disk() {
    let (mut all, thief) = (StatementSet::new(root()), secret('a'));
    all.merge(statements("a:M* b:M* w:Wb"));
    let device = |n: u16| {
        let mut seed = [7; 32];
        seed[..2].copy_from_slice(&n.to_le_bytes());
        SecretKey::new(&seed).public()
    };
    all.merge((0..400).map(|n| SignedStatement::certificate(root(), &thief, device(n), CertifiedRights::WORKER)));
    all.merge((0..400).map(|n| SignedStatement::revocation(root(), &thief, device(n + 400), [])));
    all.merge(
        (0..400).map(|n| SignedStatement::revocation(root(), &thief, secret('w').public(), [device(n).device()])),
    );
    assert_eq!(all.iter().count(), 3 + 256 + 1);
    let stranger = secret('s');
    assert!(
        all.merge([SignedStatement::certificate(root(), &stranger, device(1), CertifiedRights::WORKER)]).is_empty()
    );
}

#[test]
fn only_what_was_signed_for_this_cluster_is_read() {
    let signed = statement("a!b+c+d");
    let bytes = signed.to_bytes();
    assert_eq!(SignedStatement::from_bytes(root(), &bytes).as_ref(), Ok(&signed));
    assert_eq!(SignedStatement::from_bytes(secret('r').public(), &bytes), Err(InvalidStatement::Signature));
    for at in 0..bytes.len() {
        let mut wrong = bytes.clone();
        wrong[at] ^= 1;
        assert!(SignedStatement::from_bytes(root(), &wrong).is_err(), "byte {at}");
    }
    assert_eq!((statement("a:M*").to_bytes().len(), bytes.len()), (135, 135 + 2 * 17));
}

fn any_statement() -> impl Strategy<Value = String> {
    let name = prop::sample::select(vec!['a', 'b', 'c', 'd', 'e']);
    let signer = prop::sample::select(vec!['*', 'a', 'b', 'c', 'd']);
    let keeps = prop::collection::btree_set(name.clone(), 0..3);
    prop_oneof![
        (name.clone(), any::<bool>(), signer.clone())
            .prop_map(|(name, member, by)| format!("{name}:{}{by}", if member { 'M' } else { 'W' })),
        (name, signer, keeps).prop_map(|(name, by, keeps)| {
            let keeps: String = keeps.into_iter().flat_map(|kept| ['+', kept]).collect();
            format!("{name}!{by}{keeps}")
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Devices that have told each other everything agree, whoever heard what first.
    #[test]
    fn the_order_of_statements_does_not_matter(
        texts in prop::collection::vec(any_statement(), 1..14),
        first in prop::collection::vec(any::<bool>(), 14),
    ) {
        let heard = |which: bool| {
            let mut all = StatementSet::new(root());
            all.merge(statements("a:M* b:M*"));
            all.merge(texts.iter().zip(&first).filter(|(_, first)| **first == which).map(|(text, _)| statement(text)));
            all
        };
        let (mut one, mut other) = (heard(true), heard(false));
        let (from_one, from_other): (Vec<_>, Vec<_>) = (one.iter().cloned().collect(), other.iter().cloned().collect());
        one.merge(from_other);
        from_one.into_iter().rev().for_each(|signed| _ = other.merge([signed]));
        // A statement that came before the certificate of its signer is sent again.
        let again: Vec<_> = one.iter().cloned().collect();
        other.merge(again);
        prop_assert_eq!(one.hash(), other.hash());
        prop_assert_eq!(one.view(), other.view());
    }

    #[test]
    fn whatever_bytes_come_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        prop_assert!(SignedStatement::from_bytes(root(), &bytes).is_err());
        let _ = StatementSet::decode(root(), &bytes);
    }
}
