//! `cargo sim`: runs seeds, scenes and traces, shrinks failing runs, and breaks the scheduler's rules to verify that
//! some run notices.

mod args;
mod command;

use args::{SimArgs, SimCommand, USAGE};
use rc_sim::mutation::hunt::traces_see_their_mutations;
use std::process::ExitCode;

fn main() -> ExitCode {
    let args = match SimArgs::parse(std::env::args().skip(1)) {
        Ok(args) => args,
        Err(message) => {
            eprintln!("{message}");
            return ExitCode::from(2);
        }
    };
    let done = match &args.what {
        SimCommand::Help => {
            println!("{USAGE}");
            Ok(true)
        }
        SimCommand::Seeds => Ok(command::seeds::many(&args)),
        SimCommand::Seed(seed) => Ok(command::seeds::one(&args, *seed)),
        SimCommand::Shrink(seed, file) => command::trace::shrink(&args, *seed, file),
        SimCommand::Scale(sizes) => rc_sim::scale::print(sizes.as_deref()).map(|()| true),
        SimCommand::Balance => rc_sim::balance::print().map(|()| true),
        SimCommand::Stragglers => rc_sim::balance::stragglers::print().map(|()| true),
        SimCommand::Week(weeks) => rc_sim::week::print(*weeks),
        SimCommand::Place(tasks, devices) => rc_sim::balance::print_place(*tasks, *devices).map(|()| true),
        SimCommand::Replay(file) => command::trace::replay(&args, file),
        SimCommand::Mutations(words) => command::mutations::weave_and_hunt(words),
        SimCommand::Hunt(hunt) => hunt.go(),
        SimCommand::Traces => traces_see_their_mutations().map(|seen| {
            println!("{seen} traces show their defect");
            true
        }),
    };
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(message) => {
            eprintln!("{message}");
            ExitCode::from(2)
        }
    }
}
