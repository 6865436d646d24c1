//! Runs random sequences of jobs, `--resume`, `retry` and `undo` on a small disk. After each step, every version of a file
//! can be found, unless the step has said that it deletes originals.

use super::with_mounts;
use std::collections::BTreeSet;
use std::fmt::Write;

const SEEDS: [u8; 4] = [1, 2, 3, 4];
const STEPS: usize = 14;
/// No job may evict an original and then leave more than this free, in KiB: two results.
const FREE_AFTER_EVICTION_MAX: usize = 3_500;

/// `step LINE` prints a row with the line, the number of deleted originals, the free KiB, and the checksums of all versions
/// within the user's reach. `edit` fails for the files that have a mark.
const SETUP: &str = r#"
    mkdir card; mount -t tmpfs -o size=16m none card; cd card
    add() { head -c 1500000 /dev/urandom > $1.jpg; }
    edit='test ! -e fail-{} && head -c 1200000 /dev/urandom > new-{} && mv new-{} {}'
    step() {
        eval "$1" > /dev/null 2> ../said || true
        rm -rf ../found; mkdir ../found
        for run in $(ls "$RC_NODE_DATA_DIR/undo" 2> /dev/null | grep '^[0-9a-f]\{28\}$'); do
            rc-node undo $run --to ../found > /dev/null 2>&1 || true
        done
        sums=$(find . ../found -name .undo -prune -o -type f -size +1000k -exec cksum {} + | cut -d ' ' -f 1 | xargs)
        echo "$1|$(sed -n 's/.* so \([0-9]*\) original.*/\1/p' ../said)|$(df --output=avail . | tail -1)|$sums"
    }
    step 'add 1; add 2; add 3; add 4'
"#;

fn step_for([kind, file]: [u8; 2]) -> String {
    let file = file % 5 + 1;
    match kind % 10 {
        0 | 1 => r#"rc-node map --here "$edit" *.jpg"#.to_owned(),
        2 => format!(r#"[ -e {file}.jpg ] || add {file}; rc-node map --here --resume "$edit" *.jpg"#),
        3 => format!(r#"touch fail-{file}.jpg; rc-node map --here "$edit" *.jpg; rm fail-*"#),
        4 => "rc-node retry --fresh last".to_owned(),
        5 => format!(r#"rc-node exec --here -- sh -c "head -c 1300000 /dev/urandom > {file}.jpg""#),
        6 => format!(r#"rc-node map "head -c 1100000 /dev/urandom > {{}}" {file}.jpg"#),
        7 | 8 => "rc-node undo".to_owned(),
        _ => "rc-node undo --forget".to_owned(),
    }
}

/// Checks the rows of one sequence, and returns the number of evicted originals.
fn check(rows: &str) -> usize {
    let mut known = BTreeSet::new();
    let mut evicted_in_all = 0;
    for row in rows.lines() {
        let [sums, free, evicted, line] = row.rsplitn(4, '|').collect::<Vec<_>>()[..] else { panic!("{row}") };
        let evicted: usize = evicted.parse().unwrap_or(0);
        let found: BTreeSet<_> = sums.split(' ').collect();

        let missing = known.difference(&found).count();
        assert!(missing <= evicted || line.ends_with("--forget"), "{missing} are missing after {line}\n{rows}");
        let is_full = free.trim().parse::<usize>().is_ok_and(|free| free < FREE_AFTER_EVICTION_MAX);
        assert!(evicted == 0 || is_full, "{line} has evicted without need\n{rows}");

        known = found;
        evicted_in_all += evicted;
    }
    assert_eq!(rows.lines().count(), STEPS + 1);
    evicted_in_all
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn every_original_is_found_unless_its_loss_was_reported() {
        rc_rig::needs!(Root);
        let mut evicted = 0;
        for seed in SEEDS {
            let mut random = [0; 2 * STEPS];
            blake3::Hasher::new().update(&[seed]).finalize_xof().fill(&mut random);
            let mut script = SETUP.to_owned();
            for choice in random.as_chunks().0 {
                writeln!(script, "step '{}'", step_for(*choice)).expect("a string takes it");
            }
            evicted += check(&with_mounts(&script));
        }
        assert!(evicted > 0, "the disk was never full");
    }
}
