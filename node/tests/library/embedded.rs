//! Runs the example of a program with a node in it.

#[path = "../../../examples/flow.rs"]
#[expect(dead_code, reason = "a test has a beginning of its own")]
mod flow;

#[tokio::test]
async fn a_step_gets_the_results_of_the_earlier_steps() {
    assert_eq!(flow::run(7).await.unwrap(), 140);
}
