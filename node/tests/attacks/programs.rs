//! The facts about its programs that a device gives to others.

use std::sync::Arc;

use rc_node_runner::programs::ProgramSurvey;
use rc_node_streams::side_protocol::FrameFormat;
use rc_scheduler::DeviceId;
use serde_json::{Value, json};

#[tokio::test]
async fn a_guest_does_not_learn_the_programs_of_a_users_shell() {
    let survey = ProgramSurvey::default();
    survey.set_shell_programs("1".to_owned(), Some(["diary", "../outside"].map(String::from).into()));

    for (is_guest, expected) in [(false, json!(["diary"])), (true, json!([]))] {
        let (mut near, far) = tokio::io::duplex(4096);
        FrameFormat::Short.write(&mut near, b"0").await.unwrap();
        survey.serve_list(DeviceId([1; 16]), Box::new(far), is_guest).await;
        let list: Value = FrameFormat::Long { bytes_max: 4096 }.read_json(&mut near).await.unwrap();
        assert_eq!(list["of_shell"], expected);
    }
}

#[tokio::test]
async fn only_a_member_learns_whether_a_path_is_a_program() {
    let dir = tempfile::tempdir().unwrap();
    let [program, diary, absent] = ["program", "diary", "absent"].map(|name| dir.path().join(name));
    rc_rig::executable::write(&program, "#!/bin/sh\n");
    std::fs::write(&diary, "private").unwrap();
    let names = [&program, &diary, &absent, dir.path()].map(|path| format!("path:{}", path.display()));

    for (is_guest, expected) in [(false, json!([names[0]])), (true, json!([]))] {
        let (mut near, far) = tokio::io::duplex(4096);
        FrameFormat::Short.write(&mut near, json!(names).to_string().as_bytes()).await.unwrap();
        Arc::new(ProgramSurvey::default()).serve(DeviceId([1; 16]), Box::new(far), is_guest).await;
        assert_eq!(FrameFormat::Short.read_json::<Value, _>(&mut near).await.unwrap(), expected);
    }
}
