//! The list of programs that a device gives to others.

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
