//! Files move once, and only to where they are needed. The limits leave room for headers and for the devices' other
//! messages, which weigh more beside files of this size than beside real ones.

pub mod cases;

use crate::testbed::net::Link;
use cases::{ELSEWHERE, HERE};

const BYTES: u64 = 8_000_000;

#[track_caller]
fn at_most(limit: f64, times: f64) {
    assert!(times <= limit, "{times:.2} times the files, and not at most {limit}");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn films_pass_through_small_stores_and_leave_nothing() {
    let limit = (BYTES * 5 / 2).to_string();
    let lan = cases::cluster(3, &["--blobs-max-bytes", &limit]);
    at_most(0.1, cases::left_of_films(&lan, BYTES));
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_file_goes_to_the_device_that_needs_it_and_to_one_more_disk_if_nobody_waits() {
        let lan = cases::cluster(5, &[]);
        at_most(0.1, cases::one_file(&lan, BYTES, &format!("exec {HERE}")));
        at_most(1.2, cases::one_file(&lan, BYTES, &format!("exec {ELSEWHERE}")));
        at_most(2.2, cases::one_file(&lan, BYTES, &format!("exec --detach {ELSEWHERE}")));
        at_most(2.2, cases::one_file(&lan, BYTES, &format!("submit {ELSEWHERE}")));
        at_most(1.2, cases::flow_on_one_device(&lan, BYTES));
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn no_device_sends_a_file_to_all_others() {
        let lan = cases::cluster(8, &[]);
        at_most(2.5, cases::most_sent_for_all(&lan, BYTES));
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_file_crosses_a_slow_link_once() {
        let mut lan = cases::cluster(3, &[]);
        lan.net.shape(0, Link { mbit: Some(20), ..Link::default() });
        at_most(1.3, cases::most_sent_for_all(&lan, BYTES));
        at_most(1.3, cases::sent_by_first(&lan, BYTES));
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn data_is_written_once_and_a_directory_is_not_sent_again_after_an_edit() {
        let lan = cases::cluster(3, &[]);
        at_most(1.5, cases::most_written_for_data(&lan, BYTES, 5));
        let [first, edited] = cases::directory_and_edit(&lan, BYTES);
        at_most(1.2, first);
        at_most(0.1, edited);
    }
}
