//! Three days of a household, with and without suspension. `cargo sim week` measures whole weeks.

use rc_sim::week::{CommandRules, HouseholdMishaps, LossCause, WeekFigures, measure};

fn three_days(rules: CommandRules) -> WeekFigures {
    let mut figures = WeekFigures::default();
    measure(0, 3, rules, HouseholdMishaps::None, &mut figures).expect("every promise is kept");
    figures
}

#[test]
fn suspension_saves_the_work_of_warm_phones_and_the_wait_of_small_tasks() {
    let causes = [LossCause::Race, LossCause::Rest, LossCause::Other];

    let with = three_days(CommandRules::Suspend);
    assert_eq!((with.completed_jobs, with.jobs), (5, 5));
    assert!(with.lost_percent(&causes) < 5.0, "{with:?}");
    assert!(with.wait_seconds(100) < 5.0, "{with:?}");

    // The same days must be hard enough to show the difference.
    let without = three_days(CommandRules::Stop);
    assert!(without.lost_percent(&causes) > 5.0, "{without:?}");
    assert!(without.wait_seconds(100) > 30.0, "{without:?}");
}

#[test]
fn closed_terminals_and_gaps_in_the_wifi_cost_little() {
    let mut figures = WeekFigures::default();
    measure(0, 3, CommandRules::Suspend, HouseholdMishaps::Usual, &mut figures).expect("every promise is kept");

    assert_eq!((figures.completed_jobs, figures.jobs), (5, 5));
    assert!(figures.lost_percent(&[LossCause::Terminal, LossCause::Gap]) < 3.0, "{figures:?}");
}
