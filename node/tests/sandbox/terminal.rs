//! A command on a terminal, at every level: job control works, and no job outlives it.

use crate::cell::{SandboxRig, quick};
use rc_node_runner::handlers::command::CommandGrants;
use rc_node_sandbox::SandboxTier;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_terminal::{TaskLocator, TaskPlace, TerminalHub, key_hash};
use rc_rig::eventually::eventually;
use rc_scheduler::DeviceId;
use serde_json::json;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

const ME: DeviceId = DeviceId([1; 16]);

/// A cluster of one device, which has the task.
struct OneDevice;

#[async_trait::async_trait]
impl PeerNetwork for OneDevice {
    fn linked(&self) -> Vec<DeviceId> {
        Vec::new()
    }

    async fn open(&self, _: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        Err(io::ErrorKind::NotConnected.into())
    }
}

#[async_trait::async_trait]
impl TaskLocator for OneDevice {
    async fn place(&self) -> TaskPlace {
        TaskPlace::On(ME)
    }

    async fn cancel(&self) {}
}

/// Types keys, and reads frames until the output has this text.
async fn exchange(client: &mut DuplexStream, keys: &str, answer: &str) {
    let length = u8::try_from(keys.len()).expect("a short line");
    client.write_all(&[&[1, 0, length], keys.as_bytes()].concat()).await.expect("it is open");
    let mut output = Vec::new();
    while !String::from_utf8_lossy(&output).contains(answer) {
        let kind = tokio::time::timeout(rc_rig::eventually::PATIENCE, client.read_u8()).await.ok().and_then(Result::ok);
        let kind = kind.unwrap_or_else(|| panic!("no {answer:?} in {:?}", String::from_utf8_lossy(&output)));
        let mut body = vec![0; client.read_u16().await.expect("a length").into()];
        client.read_exact(&mut body).await.expect("a body");
        output.extend(body.into_iter().filter(|_| kind == 1));
    }
}

fn runs(word: &str) -> bool {
    let lines =
        std::fs::read_dir("/proc").expect("Linux").flatten().map(|dir| std::fs::read(dir.path().join("cmdline")));
    lines.flatten().any(|line| String::from_utf8_lossy(&line).contains(word))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs sandbox level 2"]
async fn jobs_are_controlled_and_none_outlives_the_terminal() {
    for tier in [SandboxTier::Namespaces, SandboxTier::Filters, SandboxTier::Limits] {
        let rig = SandboxRig::new(tier, CommandGrants::default()).await;
        let (ctx, hub) = (rig.ctx(quick()), TerminalHub::default());
        let handler = rig.handler.with_terminals(hub.clone());
        let payload = json!({ "argv": ["bash", "--norc"], "env": { "PS1": "ready>" }, "terminal": key_hash("k") });
        let (mut client, far) = tokio::io::duplex(4096);
        let mark = format!("9{}{}", std::process::id(), tier as u8);
        let user = async {
            client.write_all(b"\x02\0\x09\0\x18\0\x50vt100").await.expect("it is open");
            exchange(&mut client, "", "ready>").await;
            exchange(&mut client, "test -c $(tty) && echo $TERM $(stty size </dev/tty) >/dev/stdout\r", "vt100 24 80")
                .await;
            exchange(&mut client, "sh -c 'echo job-$((1)); exec sleep 1000'\r", "job-1").await;
            exchange(&mut client, "\x1a", "Stopped").await;
            exchange(&mut client, "sh -c 'echo job-$((2)); exec sleep 1000'\r", "job-2").await;
            exchange(&mut client, "\x03", "ready>").await;
            // An orphan in a group of its own, without the task's variables, that ignores the hangup.
            exchange(&mut client, &format!("(trap '' HUP; env -i sleep {mark}.5 &)\r"), "ready>").await;
            eventually("the orphan runs", async || runs(&format!("{mark}.5"))).await;
            exchange(&mut client, "kill -9 %1; wait; echo end-$((1))\r", "end-1").await;
            exchange(&mut client, "exit 5 || exit 5\r", "exit").await;
        };
        let relay = hub.relay((ME, &OneDevice), ("t".to_owned(), "k".to_owned()), &OneDevice, Box::new(far));
        let (done, (), ()) = tokio::join!(rc_node::handlers::TaskHandler::execute(&handler, ctx, payload), user, relay);
        let result = done.expect_err("it exits with 5").result.expect("a result");
        assert_eq!(*result, json!({ "return_code": 5, "stdout": "", "stderr": "" }), "{tier:?}");
        eventually("the orphan is gone", async || !runs(&format!("{mark}.5"))).await;
    }
}
