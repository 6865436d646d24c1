//! The construction agrees with its standard and with other implementations.

use data_encoding::HEXLOWER;
use rc_node_secrets::{DeviceIdentity, DeviceKey, SealedValue, hpke};
use serde_json::json;

fn hex(text: &str) -> Vec<u8> {
    HEXLOWER.decode(text.as_bytes()).unwrap()
}

fn key(text: &str) -> [u8; 32] {
    hex(text).try_into().unwrap()
}

#[test]
fn hpke_gives_the_bytes_of_rfc_9180_appendix_a_2_1() {
    let ephemeral = key("f4ec9b33b792c372c1d2c2063507b684ef925b8c75a42dbcbf57d63ccd381600");
    let public = key("4310ee97d88cc1f088a5576c77ab0cf5c3ac797f3d95139c6c84b5429c59662a");
    let private = key("8057991eef8f1f1af18f4a9491d16a1ce333f695d4db8e38da75975c4478e0fb");
    let enc = hex("1afa08d3dec047a643885163f1180476fa7ddb54c6a8029ea33f95796bf2ac4a");
    let ciphertext = hex("1c5250d8034ec2b784ba2cfd69dbdb8af406cfe3ff938e131f0def8c8b60b4db21993c62ce81883d2dd1b51a28");
    let (info, aad, plain) = (b"Ode on a Grecian Urn", b"Count-0", b"Beauty is truth, truth beauty");
    let sealed = hpke::seal(public, ephemeral, info, aad, plain).unwrap();
    assert_eq!(sealed, [enc, ciphertext].concat());
    assert_eq!(hpke::open(private, info, aad, &sealed).unwrap(), plain);
    for at in 0..sealed.len() {
        let mut changed = sealed.clone();
        changed[at] ^= 1;
        assert_eq!(hpke::open(private, info, aad, &changed), None, "byte {at}");
    }
    assert_eq!(hpke::seal([0; 32], ephemeral, info, aad, plain), None, "a key of low order hides nothing");
}

/// libsodium (through `PyNaCl`) converted the key, `pyhpke` sealed to it, and `cryptography` encrypted the value.
#[test]
fn a_value_that_other_implementations_have_sealed_opens() {
    let identity = DeviceIdentity::new(&[7; 32]);
    let key =
        "BbQu/AZCQiEkWB+0WLZelALvjCPAWZPcDfbejMepiQKNd4Ft5wiDkUZA+t2xk0gcx0TI7Rt2osiaNkeg+lYv5WXApElmMF+V8CAk+NAg7yw";
    let json = json!({"keys": {identity.key().id().to_string(): key}, "value": "If/aDSHSVY63NNi9iQPJDoV0rLlh6js"});
    let sealed: SealedValue = serde_json::from_value(json).unwrap();
    assert_eq!(sealed.open(b"context", &identity).unwrap(), b"hunter2");
}

#[test]
fn only_the_named_devices_open_a_value_and_only_in_its_context() {
    let pairs = [(); 3].map(|()| rc_p2p::identity::generate());
    let [one, two, other] = pairs.each_ref().map(|pair| DeviceIdentity::of_keypair(pair).unwrap());
    let to: Vec<_> = pairs[..2].iter().map(|pair| DeviceKey::of_peer(&pair.public().to_peer_id()).unwrap()).collect();
    let sealed = SealedValue::seal(b"value", b"a", &to).unwrap();
    assert_eq!([&one, &two].map(|device| sealed.open(b"a", device).unwrap()), [b"value"; 2]);
    assert_eq!([sealed.open(b"a", &other), sealed.open(b"b", &one)], [None, None]);
    let renamed =
        serde_json::to_string(&sealed).unwrap().replace(&to[0].id().to_string(), &other.key().id().to_string());
    assert_eq!(serde_json::from_str::<SealedValue>(&renamed).unwrap().open(b"a", &other), None);
    assert_ne!(sealed, SealedValue::seal(b"value", b"a", &to).unwrap());
}
