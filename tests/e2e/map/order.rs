//! The largest files start first, and all that a user sees in order stays in order.

use crate::trio::device;
use rc_rig::shell::Workplace;

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn large_files_start_first_and_results_keep_the_order_of_a_loop() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut node = device(&dir, "attic", &["--allow", "command", "--max-concurrent-tasks", "1"]);
        node.start();
        let place = Workplace::new(&node);
        place.ok("for n in $(seq 11 24); do head -c $((n > 18 ? n * 9000 : 1)) /dev/urandom > $n.in; done");

        let started = |line: &str| place.ok(&format!("{line} >&2; cat *.at | sort | cut -d' ' -f2; rm *.at"));
        // A device takes the work of a second ahead, and starts that in any order.
        let (note, names) = ("'echo $(date +%s%N) {} > {}.at; sleep 0.4'", place.ok("ls *.in"));
        assert_eq!(started(&format!("rc-node map -j1 {note} *.in")), names);
        let batch =
            format!("ls *.in | rc-node batch submit - --each-line --in {{}} --out '*.at' --wait -- sh -c {note}");
        for order in [started(&format!("rc-node map {note} *.in")), started(&batch)] {
            assert!(order.lines().take(3).all(|name| name > "19"), "{order}");
        }

        // More large files than may be under way wait for the small ones before them.
        let numbered = place.ok("ls *.in | nl -w1 -s' '");
        for flags in ["-k", "-k -j2"] {
            let said = place.ok(&format!(
                "timeout 100 rc-node map {flags} 'echo {{}} >> log; echo {{#}} {{}}' *.in; cat log; rm log"
            ));
            assert_eq!(said, format!("{numbered}{names}"), "{flags}");
        }
        assert_eq!(place.ok("touch all; timeout 100 rc-node map 'echo {} | tee -a all' *.in >&2; cat all"), names);
    }
}
