//! Input that a node gets from peers, workers, tasks, clients and files.

use super::Target;
use rc_node::handlers::{OutputStream, TaskHandler};
use rc_node::{TaskContext, TaskError};
use rc_node_runner::handlers::script::ScriptHandler;
use serde_json::{Value, json};
use std::sync::{Arc, OnceLock};

pub fn all() -> Vec<Target> {
    let mut all = vec![
        Target { name: "script_output", run: script_output, seeds: outputs, weight: 1 },
        Target { name: "wasi_pointers", run: wasi_pointers, seeds: pointers, weight: 10 },
    ];
    let others = super::parsers::ALL.iter().chain(rc_p2p::parsers::ALL);
    all.extend(others.map(|(name, run)| {
        let weight = if ["wasm_module", "http_answer", "invitation"].contains(name) { 4 } else { 1 };
        Target { name, run: *run, seeds: seeds_of(name), weight }
    }));
    all
}

/// The output of a program: the bytes before the first line of three dashes go to stdout, the others to stderr.
struct ProgramOutput(Vec<u8>);

#[async_trait::async_trait]
impl TaskHandler for ProgramOutput {
    fn task_type(&self) -> &str {
        "command"
    }

    async fn execute(&self, ctx: TaskContext, _: Value) -> Result<Value, TaskError> {
        let cut = self.0.windows(3).position(|window| window == b"---").unwrap_or(self.0.len());
        let (stdout, stderr) = self.0.split_at(cut);
        // In pieces, as they arrive from a pipe.
        stdout.chunks(7).for_each(|piece| ctx.output(OutputStream::Stdout, piece));
        stderr.chunks(5).for_each(|piece| ctx.output(OutputStream::Stderr, piece));
        if stderr.len() % 2 == 0 { Ok(json!({})) } else { Err(TaskError::task("it failed")) }
    }
}

fn script_output(bytes: &[u8]) {
    use futures_util::FutureExt;
    let script = ScriptHandler::new("t", &["x".to_owned()], Vec::new(), Arc::new(ProgramOutput(bytes.to_vec())));
    let ctx = TaskContext::detached("t");
    let done = script.execute(ctx.clone(), Value::Null).now_or_never().expect("nothing waits");
    if let Err(error) = done {
        assert!(error.message.len() < 10_000, "{}", error.message.len());
    }
    let (_, stderr) = ctx.captured();
    assert!(stderr.bytes.len() <= ctx.limits().output_bytes_max);
}

fn outputs() -> Vec<Vec<u8>> {
    let texts = [
        "{\"a\": 1}---\n{\"progress\": 40, \"text\": \"x\"}\nwords\n",
        "[1, 2]\n",
        "---error: no\n",
        "\"ü\"---{\"progress\":1e3}",
    ];
    texts.map(|text| text.as_bytes().to_vec()).into()
}

/// Every WASI function with the types of its parameters.
const WASI: [(&str, &str); 15] = [
    ("args_get", "ii"),
    ("args_sizes_get", "ii"),
    ("clock_res_get", "ii"),
    ("clock_time_get", "iIi"),
    ("environ_get", "ii"),
    ("environ_sizes_get", "ii"),
    ("fd_fdstat_get", "ii"),
    ("fd_filestat_get", "ii"),
    ("fd_read", "iiii"),
    ("fd_write", "iiii"),
    ("random_get", "ii"),
    ("poll_oneoff", "iiii"),
    ("path_open", "iiiiiIIii"),
    ("fd_prestat_get", "ii"),
    ("sock_send", "iiiii"),
];
/// The numbers that are written to memory at 0, 8, … before the call.
const WORDS: usize = 8;

/// A module that writes eight numbers to its memory and calls one WASI function.
fn wasi_module() -> &'static [u8] {
    static MODULE: OnceLock<Vec<u8>> = OnceLock::new();
    MODULE.get_or_init(|| {
        let ty = |c| if c == 'I' { " i64" } else { " i32" };
        let (mut imports, mut functions) = (String::new(), String::new());
        for (name, types) in WASI {
            let list: String = types.chars().map(ty).collect();
            let words = " i64".repeat(WORDS);
            let stores: String =
                (0..WORDS).map(|n| format!("(i64.store (i32.const {}) (local.get {n}))", n * 8)).collect();
            let gets: String = (0..types.len()).map(|n| format!(" local.get {}", WORDS + n)).collect();
            imports +=
                &format!("(import \"wasi_snapshot_preview1\" \"{name}\" (func ${name} (param{list}) (result i32)))");
            functions +=
                &format!("(func (export \"{name}\") (param{words}{list}) (result i32) {stores}{gets} call ${name})");
        }
        wat::parse_str(format!("(module {imports} (memory (export \"memory\") 1) {functions})"))
            .expect("it is a module")
    })
}

fn wasi_pointers(bytes: &[u8]) {
    let Some((which, rest)) = bytes.split_first() else { return };
    let (name, types) = WASI[usize::from(*which) % WASI.len()];
    let number = |n: usize| {
        let mut word = [0; 8];
        let from = rest.get(n * 8..).unwrap_or_default();
        let length = from.len().min(8);
        word[..length].copy_from_slice(&from[..length]);
        i64::from_le_bytes(word)
    };
    let parameters = types.chars().enumerate().map(|(n, ty)| {
        let word = number(WORDS + n);
        if ty == 'I' { word } else { i64::from(word as i32) }
    });
    let args: Vec<i64> = (0..WORDS).map(number).chain(parameters).collect();
    if let Some(values) = rc_node_runner::handlers::wasm::fuzz_call(wasi_module(), name, &args) {
        assert!(values[0].as_i64().is_some_and(|errno| (0..77).contains(&errno)), "{name}: {values:?}");
    }
}

fn pointers() -> Vec<Vec<u8>> {
    (0..WASI.len() as u8).map(|which| [&[which][..], &[16; 8 * (WORDS + 9)]].concat()).collect()
}

/// A valid recovery phrase.
const PHRASE: &str = "legal winner thank year wave sausage worth useful legal winner thank yellow";

/// The statements of a certified cluster.
fn told_statements() -> Vec<u8> {
    rc_p2p::statements::StatementSet::encode(rc_p2p::parsers::statements().iter())
}

fn seeds_of(name: &str) -> fn() -> Vec<Vec<u8>> {
    fn texts(all: &[&str]) -> Vec<Vec<u8>> {
        all.iter().map(|text| text.as_bytes().to_vec()).collect()
    }
    match name {
        "activation" => || vec![b"CONDA_PREFIX=/env\0PATH=/env/bin:/bin:/x\0A=/task/a\0".to_vec()],
        "secret_version" => || {
            let key = "6kpsY+KcUgq+9VB7Ey7F+ZVHdq6+vnuSQh7qaRRG0iw";
            let sealed =
                json!({"keys": {rc_scheduler::DeviceId([1; 16]).to_string(): "A".repeat(107)}, "value": "AAAA"});
            let head = json!({
                "name": "K", "number": 1, "author": key, "audience": {"readers": [key], "submitters": []},
                "content": "AAAA", "continuity": "", "signature": "A".repeat(86),
            });
            let version = json!({"head": head, "content": {"key": sealed, "value": sealed}});
            texts(&[&version.to_string(), r#"{"call":"share","name":"K","devices":[],"force":true}"#])
        },
        "android_resolver" => {
            || vec![[&b"222\0\0\0\0\x01"[..], &[0; 19], b"\x10\x02\0\0\0\x0a\0\0\x01", &[0; 16]].concat()]
        }
        "name_answer" => || vec![b"\0\0\x84\0\0\0\0\x01\0\0\0\0\0\0\x01\x80\x01\0\0\0\x0a\0\x04\x0a\0\0\x01".to_vec()],
        "submit_line" => {
            || texts(&["echo\na=1\nü", "python_eval\n{\"a\":1}", "sleep\n5\n--\nx=1", "ls | wc", "--\nls\n-l"])
        }
        "pipe_blocks" => || texts(&["\x05x> \\n>a\nbc\n>d\n>efghijk\n", "\x03\x02  \\na\n\nb\nc\nd"]),
        "env_blob" => || texts(&[r#"{"A":"b","LONG_NAME":"\u00fc\n"}"#]),
        "env_file" => || texts(&["# c\r\nexport A = b # c\nB=\"${A}\\n${C:-ü}\n\"\nC='\\''\nA\n"]),
        "folder_record" => || texts(&[r#"{"trees":["a"],"sent":{"d":"Directory","d/..-wal":{"File":["b",true]}}}"#]),
        "link_frames" => || vec![b"\0\0\0\x03abc\0\0\0\0".to_vec(), vec![0, 0x40, 0, 0]],
        "membership" => || vec![vec![1; 65], vec![1; 33], [vec![1], vec![0; 64]].concat()],
        "certified_handshake" => || {
            let part =
                |head: &[u8], rest: &[u8]| [&((head.len() + rest.len()) as u32).to_be_bytes()[..], head, rest].concat();
            let told = rc_p2p::parsers::client().tell_statements();
            let judged = part(&[1], &told);
            vec![[part(&[5; 32], &told), judged.clone()].concat(), judged, part(&[0], &told)]
        },
        "requirements_file" => || {
            let pinned =
                "A_b[x,y] (>=1.0rc1,!=2.*) ; (os.name == 'nt' or '3' in python_version) \\\n --hash=sha256:ab # c";
            texts(&[pinned, "a==${V}\r\n-c 'b c.txt'\n", "ffmpeg\npython>=3.9,<4|=2=b\npip:a~=1.2\npip-constraint:b<2"])
        },
        "script_header" => || {
            let script = "# /// script\n# requires-python = '>=3.9'\n#\n# dependencies = ['a[b]>1']\n# ///\n";
            texts(&[script, "[project]\ndependencies = ['a']\ndynamic = []\n[tool.uv]\nexclude-newer = 1\n"])
        },
        "identify" => || vec![b"\x11\x0a\x01k\x32\x0crcnode/0.7.0".to_vec()],
        "invitation" => || vec![[vec![3], vec![1; 65]].concat(), vec![1; 97]],
        "statements" => || vec![told_statements()],
        "typed_words" => || texts(&["canal ozone lizard", "CANA ozon\tliza\n", PHRASE]),
        "membership_stream" => || {
            let told = rc_p2p::parsers::client().tell_statements();
            let length = (told.len() as u32).to_be_bytes();
            vec![[vec![1], vec![7; 32]].concat(), [&[2][..], &[7; 32], &length, &told].concat(), vec![3]]
        },
        "relay" => || {
            let id = [&[38, 0, 36, 8, 1, 18, 32][..], &[7; 32]].concat();
            vec![vec![1, 1], [&[2][..], &id, &[1]].concat(), [&[0, 2][..], &id, &id].concat()]
        },
        "ticket" => || {
            let ticket = rc_p2p::JoinTicket::new(
                rc_p2p::ClusterSecret::from([5; 32]),
                ["/ip4/192.0.2.1/tcp/1".parse().expect("one")],
            );
            let inviter = rc_p2p::parsers::peer(1);
            let words = rc_p2p::WordsTicket::new("canal ozone lizard", inviter, ticket.addresses().to_vec());
            vec![ticket.to_string().into_bytes(), b"rc1".to_vec(), words.expect("one").to_string().into_bytes()]
        },
        "blob_stream" => || {
            let head = [&[0xff; 4][..], &[8], &300_000_u64.to_be_bytes(), &[9; 64]].concat();
            let request = |kind, number: u64| [&[1, kind][..], &[0; 32], &number.to_be_bytes(), &[0; 4]].concat();
            let survey = [request(4, 1), vec![7; 48]].concat();
            let hold_all = [&request(5, 60)[..], b"\0rc-node list 1\n\0\0\0\x01", &[7; 40]].concat();
            let get = [&[1, 1][..], &[7; 40], &[0x81, 0, 0, 3], &[0xff; 4]].concat();
            let offer = [&get[..], &[9, 10, 1, 1, 1, 0, 0, 0, 4], &[5; 16], &[0]].concat();
            let group =
                [&get[..], &[9, 8], &3_u64.to_be_bytes(), &[0xff, 0xff, 0xff, 0xfe, 0, 0, 0, 3], b"abc"].concat();
            vec![
                [&get[..42], &[0x40, 0, 0, 0, 0, 0, 0, 1], &head].concat(),
                request(1, 0),
                survey,
                hold_all,
                offer,
                group,
            ]
        },
        "device_order" => || {
            let framed = |text: &str| [&(text.len() as u16).to_be_bytes()[..], text.as_bytes()].concat();
            let answers = [r#"{"blocked":[["paused","until 12:00"]]}"#, r#"{"refused":"no"}"#];
            let orders = [r#"{"order":"pause","ms":60000}"#, r#"{"order":"resume"}"#, r#"{"order":"pause","ms":null}"#];
            orders.iter().flat_map(|order| answers.map(|answer| [framed(order), framed(answer)].concat())).collect()
        },
        "checkup" => || {
            let framed = |text: &str| [&(text.len() as u16).to_be_bytes()[..], text.as_bytes()].concat();
            let answer = r#"{"version":"1","wall_ms":1800000000000,"hears":true,"ports":{"4001":"open"}}"#;
            vec![[framed(r#"{"ports":[4001]}"#), framed(answer)].concat()]
        },
        "roster" => || {
            let (query, reply) = (r#"{"records_of":[],"numbers_of":[]}"#, r#"{"records":["oA=="],"numbers":[]}"#);
            let lengths = ((query.len() as u16).to_be_bytes(), (reply.len() as u32).to_be_bytes());
            vec![[&lengths.0[..], query.as_bytes(), &lengths.1, reply.as_bytes()].concat()]
        },
        "attempt_frames" => || {
            let piece = |kind: u8, at: u64| {
                [&[kind][..], &at.to_be_bytes(), &at.to_be_bytes(), &3_u32.to_be_bytes(), b"abc"].concat()
            };
            let follow = [&[1][..], &[7; 16], &9_u64.to_be_bytes(), &0_u64.to_be_bytes(), &[1]].concat();
            let state = b"\x03\0\0\0\x25\xa4gpercent\x04dtextaxjcpu_micros\x05pmemory_bytes_max\x06".to_vec();
            let end = [&[4][..], &6_u64.to_be_bytes()].concat();
            vec![
                [&follow[..], &piece(1, 0), &state, &piece(2, 3), &end].concat(),
                [&[2, 6][..], &[7; 16], &9_u64.to_be_bytes(), &piece(1, 5), &[0]].concat(),
            ]
        },
        "stats_share" => || {
            let framed = |text: &str| [&(text.len() as u32).to_be_bytes()[..], text.as_bytes()].concat();
            let ask =
                r#"{"from_wall_ms":1,"to_wall_ms":90000,"by":"device","present":["01010101010101010101010101010101"]}"#;
            vec![[framed(ask), framed(r#"{"counts":{},"partial":false}"#)].concat(), framed(ask)]
        },
        "alias_search" => || {
            let framed = |text: &str| [&(text.len() as u16).to_be_bytes()[..], text.as_bytes()].concat();
            let found = r#"[{"is_key":true,"submitted_wall_ms":7,"task":"01arz3ndektsv4rrffq69g5fav"}]"#;
            vec![[framed(r#"{"text":"web","of_batch":false}"#), framed(found)].concat()]
        },
        "job_search" => || {
            let framed = |text: &str| [&(text.len() as u16).to_be_bytes()[..], text.as_bytes()].concat();
            let found = r#"[{"submitted_ms":7,"task":"01arz3ndektsv4rrffq69g5fav","batch":null}]"#;
            vec![[framed(r#"{"ended":true,"limit":16}"#), framed(found)].concat()]
        },
        "notification_ledger" => || {
            let target =
                |format| format!(r#""{format}":{{"url":"https://a:b@chat.example/c?chat_id=1","format":"{format}"}}"#);
            let targets = ["json", "ntfy", "slack", "telegram"].map(target).join(",");
            let report = r#"{"kind":"task_failed","title":"é `a`","job":"@b","output":"<c>\n","fields":{"d":[1]}}"#;
            let troubles = format!(r#"{{"task/1":{{"phase":2,"seen_ms":7,"report":{report},"told":{{"json":1}}}}}}"#);
            let entries =
                format!(r#"{{"targets":{{{targets}}},"logs":{{"json":{{"sent_ms":[1]}}}},"troubles":{troubles}}}"#);
            vec![
                format!(r#"{{"life":1,"revision":2,"entries":{entries},"claims":{{"json":{{"turn":3}}}}}}"#)
                    .into_bytes(),
            ]
        },
        "workdir_request" => || {
            let ask = r#"{"task":"01arz3ndektsv4rrffq69g5fav","path":"a/b","part":{"list":9}}"#;
            let answer = r#"{"Ok":{"bytes":3,"files":[{"path":"a/b","kind":"link","target":"/"}]}}"#;
            let lengths = ((ask.len() as u16).to_be_bytes(), (answer.len() as u32).to_be_bytes());
            vec![[&lengths.0[..], ask.as_bytes(), &lengths.1, answer.as_bytes()].concat()]
        },
        "terminal_frames" => {
            || vec![b"\x02\0\x06\0\x18\0\x50vt\x01\0\x02ls\x09\0\x08\0\0\0\0\0\0\0\x02\x0a\0\0".into()]
        }
        "tunnel_frames" => {
            || vec![b"\0\0\0\0\x02hi\x01\0\0\0\x02\x02\0\0\0\x40\x03\0\0\0\0".into(), b"HTTP/1.1 200 OK\r\n".into()]
        }
        "checkpoint_stream" => || {
            let (task, blob) = ("01arz3ndektsv4rrffq69g5fav", "0b".repeat(32));
            let note = format!(
                r#"{{"number":1,"epoch":2,"run_ms":3,"made_ms":4,"root":{{"blob":"{blob}","bytes":5}},"bytes":6,"failures":0}}"#
            );
            let notes = format!(r#"{{"checkpoints":[{note}],"attempt":{{"epoch":2,"sequence":1,"problem":"x"}}}}"#);
            let answer = format!(r#"[{{"task":"{task}","notes":{notes},"whole":["{blob}"],"is_saving":false}}]"#);
            vec![format!(r#"{{"keep":["{task}",{notes}]}}"#).into_bytes(), answer.into_bytes()]
        },
        "volume_stream" => || {
            let (device, blob) = (json!(rc_scheduler::DeviceId::default()), "0b".repeat(32));
            let note = json!({"term": 7, "born": 1, "generation": 2, "takeovers": 1, "forced": 0, "home": device,
                "company": [], "arch": "x86_64", "ancestors": [[6, 3]], "forgotten": 0});
            let snapshot = json!({"number": 3, "term": 6, "born": 1, "by": device, "made_ms": 4, "bytes": 5,
                "root": {"blob": blob, "bytes": 5}, "holdings": {}, "is_before_update": false, "fate": "usual"});
            let request = json!({"ledgers": {"notes": {"note": note, "snapshots": [snapshot]}}, "wants_all": true});
            vec![request.to_string().into_bytes()]
        },
        "blob_arrival" => || {
            let framed = |text: &str| [&(text.len() as u16).to_be_bytes()[..], text.as_bytes()].concat();
            let answer = r#"{"bytes_done":1,"bytes":2,"is_complete":false}"#;
            vec![[framed(&format!("[{:?}]", "0b".repeat(32))), framed(answer)].concat()]
        },
        "download_stream" => || {
            let framed = |text: &str| [&(text.len() as u16).to_be_bytes()[..], text.as_bytes()].concat();
            let ask = framed(r#"{"url":"http://a.example:8/b%20c?d#sha256=00:e","action":"look"}"#);
            vec![[ask, framed(r#"{"running":{"bytes_done":1,"bytes":7}}"#)].concat()]
        },
        "tree_blob" => || {
            let (blob, numbers) = ([&[7; 32][..], &4_u64.to_be_bytes()].concat(), [1_u64, 3, 4].map(u64::to_be_bytes));
            let file = [&b"\0\x01a\0\0\x01\xa4\x01"[..], &[9; 8], b"p", &blob, &[1; 9]].concat();
            vec![
                [&b"\0rc-node list 1\n\0\0\0\x01"[..], &blob, b"\0rc-node tree 1\n", &numbers.concat()].concat(),
                [&[1][..], &blob, b"\0\0\0\0\x01\xed\0d", &file, b"\0\x01b\0\0\x01\xff\0l\0\x01a"].concat(),
                [&b"\0\0\x01a\0\0\x01\xa4\0c"[..], &300_000_u64.to_be_bytes(), &[7; 64], &[0]].concat(),
            ]
        },
        "tree_tar" | "image_layer" => || {
            let entry = |kind: u8, path: &str, content: &[u8]| {
                let mut block = vec![0; 512];
                let length = format!("{:o}", content.len());
                for (at, field) in [(0, path), (100, "644"), (124, &length), (148, "        "), (157, "d/a")] {
                    block[at..at + field.len()].copy_from_slice(field.as_bytes());
                }
                block[156] = kind;
                let sum = format!("{:07o}", block.iter().map(|byte| u32::from(*byte)).sum::<u32>());
                block[148..155].copy_from_slice(sum.as_bytes());
                block.extend(content);
                block.resize(block.len().next_multiple_of(512), 0);
                block
            };
            let pax = entry(b'x', "", b"14 path=./d/a\n14 mtime=-1.5\n10 size=1\n");
            let links = [entry(b'L', "", b"d/long/name"), entry(b'1', "b", b""), entry(b'2', "c", b"")].concat();
            vec![[pax, entry(b'0', "a", b"x"), links, vec![0; 512]].concat()]
        },
        "store_request" => || {
            let framed = |text: &str| [&(text.len() as u32).to_be_bytes()[..], text.as_bytes()].concat();
            let request = framed(r#"{"request":"check","tasks":["01arz3ndektsv4rrffq69g5fav"]}"#);
            let answer = r#"{"Ok":{"store":{"used":9,"max_bytes":10,"blobs":[{"bytes":9}]},"needs":{"used":{}}}}"#;
            vec![[request, framed(answer)].concat()]
        },
        "log_frames" => {
            || vec![include_bytes!("../../../node/shared/store/src/storage/tests/golden/version1.log").to_vec()]
        }
        "worker_reply" => || {
            let head = br#"{"value":{"Ok":{"result":1,"repr":null}},"printed":"","printed_more":false}"#;
            vec![[&[0][..], &(head.len() as u32).to_be_bytes(), &3_u32.to_be_bytes(), head, b"out"].concat()]
        },
        "worker_message" => || {
            texts(&[
                r#"{"result":{"words":4}}"#,
                r#"{"error":{"class":"task_error","message":"ü","traceback":"a\nb"}}"#,
                r#"{"progress":{"percent":40,"text":"a"}}"#,
                r#"{"submit":{"id":1,"tasks":[{"task_type":"echo"}]}}"#,
                r#"{"wait":{"id":2,"task":"a","seconds":1.5}}"#,
                r#"{"put_blob":{"id":3,"bytes":4}}"#,
            ])
        },
        "device_path" => || texts(&["nas:/srv/a b/", "nas:/srv/12:30.txt:name"]),
        "payloads" => || {
            texts(&[
                r#"{"argv":["a","b"],"cwd":"c","env":{"A":"b"},"stdin":"x","timeout":1.5}"#,
                r#"{"command":"ls","shell":true}"#,
                r#"{"argv":["a"],"map":{"paths":["/srv"],"work":{"store":["in"]}}}"#,
                r#"{"operation":"copy","path":"a","destination":"b","overwrite":true,"recursive":false}"#,
                r#"{"operation":"write","path":"a","content":"eA==","encoding":"base64"}"#,
                r#"{"url":"http://a:1/b?c#d","method":"POST","headers":{"X":"y"},"json":[1],"timeout":3}"#,
                r#"{"module":"AGFzbQEAAAA=","function":"f","args":[1,2.5],"env":{"A":"b"},"fuel":9,"pure":true}"#,
                r#"{"module":[0,97,115,109],"stdin":"x"}"#,
            ])
        },
        "wasm_module" => || {
            let text = |text: &str| wat::parse_str(text).expect("a module");
            vec![
                wasi_module().to_vec(),
                text("(module (func (export \"f\") (param i32) (result i32) local.get 0 i32.const 1 i32.add))"),
                text("(module (memory 1 2) (data (i32.const 8) \"x\") (table 2 funcref) (elem (i32.const 0) $g)
                    (global (mut i64) (i64.const 3)) (func $g (loop (br 0))) (func (export \"_start\") (call_indirect (i32.const 0))))"),
            ]
        },
        "flow_file" => || {
            texts(&[
                include_str!("../../../examples/flows/words.toml"),
                include_str!("../../../examples/flows/pipeline.yaml"),
                include_str!("../../../examples/flows/diamond.json"),
                "tasks: {a: &a {task_type: echo, each: [1, ~]}, b: *a}\ngroups: {g: [a, b]}\nchains: [[g, c]]\n",
            ])
        },
        "file_job" => || texts(&["magick {} -resize {{a}} 'out/{/.}-{#}.png' <(ls *)\nimage.jpg\nimage.jpg\n-$(a b)'"]),
        "past_time" => {
            || texts(&["yesterday 6pm", "2026-05-01T18:00", "9999-12-31 24:00", "2h ago", "2026-05-01T18:00:05Z"])
        }
        "holes" => || {
            texts(&[
                r#"{"a": "{{tasks.a.result.a[1]}} {{{{", "b": ["{{tasks.a.stdout}}", 1.50]}"#,
                r#"["{{ tasks.a.result }}"]---{"result": "a\u007b\"", "stderr": [[]]}"#,
                r#"{"in": "{{tasks.a.result.files}}"}---{"result": {"files": [{"blob": "1"}], "files_archive": {}}}"#,
            ])
        },
        "software_sources" => || include_str!("software_sources.txt").split("\n---\n").map(Vec::from).collect(),
        "shell_line" => || texts(&["A=1 x \"$(y '{}' `z`)\" ${v%.*} $((1<<2)) {a,b} ~/* 2>&1 >>{} <<E &\n{}\nE\n"]),
        "http_answer" => || {
            texts(&[
                "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nX: a\r\n\r\nok",
                "HTTP/1.1 302 Found\r\nLocation: /a?b\r\nContent-Length: 0\r\n\r\n",
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\nT: x\r\n\r\n",
                "HTTP/1.0 404 No\r\n\r\nuntil the end",
            ])
        },
        "database_log" => || vec![vec![0; 32 + 2 * (24 + 512)]],
        "sweep_table" => || {
            texts(&[
                "sep=;\r\nT\r\na;;a b\r\n-1.000,5;\"x\"\"\n\";=1\n",
                "a,b\n$(x),2\n",
                "x\n{\"a\":{\"b\":NaN},\"c\":[1]}",
            ])
        },
        "http_allow" => || texts(&["192.168.1.0/24:8080", "[fd00::]/8", "127.0.0.1:9000", "::1"]),
        "task_request" => || {
            texts(&[
                r#"{"task_type":"echo","payload":{"a":1},"priority":"high","requirements":{"min_memory_gb":0.5,"timeout_seconds":3}}"#,
                r#"{"task_type":"command","payload":{"argv":["ls"],"in":[{"path":"a","base64":"YWJj"}],"inline":{},"inline_out":true}}"#,
                r#"[{"task_type":"command","sandbox":{"allow_network":false,"memory_limit":"2GB","cpu_limit":50},"labels":{"k":"v"}}]"#,
                r#"{"task_type":"sleep","retry":{"max_retries":2,"backoff_strategy":"linear","base_delay":1.5,"retry_on":["task_error"]},
                  "required_permissions":["read_files"],"name":"n","idempotency_key":"k","metadata":{"a":[{}]}}"#,
            ])
        },
        // A stored block of deflate with one task.
        "batch_part" => || vec![b"\x01\x13\x00\xec\xff\x81\x82\xa3\x61t\x64echo\x61p\x02\x61l\x01\x42{}".to_vec()],
        "outcome_body" => || {
            texts(&[
                r#"{"files_inline":{"6437b3ac38465133ffb63b75273a8db548c558465d79db03fd359c6cd5bd9d85":"YWJj"},"a":1}"#,
                r#"{"made":[],"disks":2,"result":1,"stdout":""}"#,
                r#"{"sandbox":{"allow_network":true,"allowed_paths":["/a"],"max_file_size":7000,"max_execution_time":1.5}}"#,
            ])
        },
        "mcp_messages" => || {
            texts(&[
                r#"{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"a","arguments":{"b":"[\"5.0\"]"}}}"#,
                r#"[{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":"x"}},{"id":2}]"#,
            ])
        },
        "units" => || {
            texts(&[
                "90s",
                "1h30m",
                "512MiB",
                "2GB",
                "1.5",
                "2026-11-21T20:52:37Z",
                "01hzzzzzzzzzzzzzzzzzzzzzzz",
                "1,5GB",
                "10pm-7am, sat,sun",
                "every mon-fri at 8:00",
                "at 2027-3-4 8:00[America/New_York]",
                "*/5 0 1-9/2 * monday",
            ])
        },
        "configuration" => || {
            texts(&[
                "name = \"a\"\nallow = [\"command\"]\nretention = \"48h\"\n[handlers.x]\ncommand = [\"python3\", \"x.py\"]\n",
            ])
        },
        _ => || vec![Vec::new()],
    }
}
