//! Two devices in contact have heard the same of who belongs to the cluster, and so have their schedulers.

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Time for news to cross a link.
const HEARD_WITHIN: TrueMicros = 2 * SECOND;

/// Checks all pairs, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    if !world.plan.class.is_certified() || world.now - world.certified.news_at <= HEARD_WITHIN {
        return Ok(());
    }
    for (a, b) in (0..world.n()).flat_map(|b| (0..b).map(move |a| (a, b))) {
        let near = world.net.contact(a, b).is_some_and(|since| world.now - since > HEARD_WITHIN);
        let (one, other) = (&world.devices[a], &world.devices[b]);
        let (Some(core), Some(other_core), true) = (&one.core, &other.core, near) else { continue };
        let view = |device: &crate::world::SimDevice| device.disk.statements.as_ref().map(|all| all.view().clone());
        if view(one) != view(other) {
            return Err(format!("d{a} and d{b} are in contact, and have not heard the same"));
        }
        // Others do not believe what a device claims of itself.
        let boasts = |of: usize| [a, b].contains(&of) && world.certified.boasts[of];
        for of in (0..world.n()).filter(|of| !boasts(*of)) {
            let id = world.devices[of].id;
            let rights = |core: &rc_scheduler::Scheduler| {
                let members = core.view().members();
                (members.has_left(id), members.may_submit(id), members.may_run(id))
            };
            if rights(core) != rights(other_core) {
                return Err(format!("the schedulers of d{a} and d{b} disagree about d{of}"));
            }
        }
    }
    Ok(())
}
