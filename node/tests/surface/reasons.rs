//! JSON has coded reasons beside its strings, and the command line prints their words.

use crate::fake::serve;
use serde_json::json;

#[tokio::test]
async fn json_and_the_command_line_give_the_same_words() {
    let node = serve().await;
    node.say(&["submit", "echo"]).await;
    let explained = node.say(&["explain", "last", "-o", "json"]).await.json();
    let (row, words) = (&explained["rows"][1], "lacks the tag \"gpu\"");
    assert_eq!(row["unmet"], json!(["required_tags gpu: no"]));
    assert_eq!(row["causes"], json!([{"code": "lacks_tags", "tags": ["gpu"], "text": words}]));
    let remedy = json!({"code": "without_flag", "flag": "--required-tags gpu", "text": "without --required-tags gpu"});
    assert_eq!(row["would_run"]["remedies"], json!([remedy]));
    let table = node.say(&["explain", "last"]).await.out;
    assert!(table.contains(words), "{table}");
}

#[tokio::test]
async fn a_text_without_a_coded_reason_is_shown_as_it_is() {
    let node = serve().await;
    node.say(&["submit", "echo", "--required-tags", "moon"]).await;
    let task = node.say(&["show", "last", "-o", "json"]).await.json();
    assert_eq!((&task["detail"], task.get("cause")), (&json!("no device has the tag"), None));
    let card = node.say(&["show", "last"]).await.out;
    assert!(card.contains("no device has the tag"), "{card}");
}
