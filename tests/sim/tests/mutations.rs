//! The table of mutations is complete. `cargo sim-mutations` breaks each rule and looks for a run that notices.

use rc_sim::mutation::{CatchingRun, all};
use std::collections::BTreeSet;

#[test]
fn every_mutation_has_its_own_name_and_was_measured() {
    let mutations = all();
    let names: BTreeSet<_> = mutations.iter().map(|mutation| mutation.name).collect();
    assert_eq!(names.len(), mutations.len());
    for mutation in &mutations {
        assert!(
            CatchingRun::of(mutation).is_some(),
            "“{}” in {} is not in measured.txt",
            mutation.name,
            mutation.place
        );
    }
}
