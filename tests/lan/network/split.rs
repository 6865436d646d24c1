//! The LAN splits in two, both sides keep working, and they agree after it has healed.

use crate::soak::has_ended;
use crate::testbed::lan::{Lan, PATIENCE, note};
use rc_rig::wait::until;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Duration of the split.
const SPLIT: Duration = Duration::from_secs(20);
const LEFT: [usize; 3] = [0, 1, 2];
const RIGHT: [usize; 2] = [3, 4];

/// The fields of a result that must be the same on every device.
fn told(result: &Value) -> [Value; 5] {
    ["status", "result", "error", "device", "epoch"].map(|field| result[field].clone())
}

/// The result of a task that has ended; `None` if this device knows no end.
fn end(lan: &Lan, host: usize, id: &str) -> Option<Value> {
    lan.devices[host].get(&format!("/v1/tasks/{id}/result")).ok().filter(has_ended)
}

fn settlements(lan: &Lan, host: usize, id: &str) -> (usize, usize) {
    let rows = lan.devices[host].json(&["history", id]);
    let settled = rows.as_array().expect("a list").iter().filter(|row| row["fact"] == "settled");
    let (overruled, valid): (Vec<_>, Vec<_>) = settled.partition(|row| row["superseded"] == true);
    (valid.len(), overruled.len())
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn five_devices_split_three_to_two_agree_when_they_meet_again() {
        let lan = Lan::cluster(5, &[]);
        let mut ids: Vec<String> = Vec::new();
        // These run or wait when the LAN splits, so that each side has tasks whose acceptor or holder is on the other side.
        let mut across = Vec::new();
        for device in &lan.devices {
            across.push(device.submit(&["sleep", "-p", "duration=9"]));
            across.push(device.submit(&["sleep", "-p", "duration=3"]));
        }
        ids.extend(across.iter().cloned());
        lan.net.split(&LEFT, &RIGHT);
        let began = Instant::now();
        let mut round = 0;
        while began.elapsed() < SPLIT {
            for device in &lan.devices {
                ids.push(device.submit(&["echo", "--payload", &format!("{{\"round\":{round}}}")]));
                ids.push(device.submit(&["sleep", "-p", "duration=0.5"]));
            }
            round += 1;
            std::thread::sleep(Duration::from_secs(2));
        }
        // The results that each side reported during the split.
        let reports = |host: usize| -> BTreeMap<&str, Value> {
            across.iter().filter_map(|id| Some((id.as_str(), end(&lan, host, id)?))).collect()
        };
        let (left, right) = (reports(LEFT[0]), reports(RIGHT[0]));
        lan.see_each_other(&LEFT, PATIENCE);
        lan.see_each_other(&RIGHT, PATIENCE);
        lan.net.heal();
        let healed = Instant::now();
        lan.all_see_all();
        let met = healed.elapsed();

        let mut agreed = BTreeMap::new();
        for id in &ids {
            let (ends, _) = until("every device tells the same end", PATIENCE, || {
                let ends: Vec<_> = (0..5).map(|host| end(&lan, host, id)).collect();
                let first = ends[0].as_ref().map(told);
                let same = first.is_some() && ends.iter().all(|end| end.as_ref().map(told) == first);
                let history = || lan.devices[0].say(&["history", id]).out;
                if same {
                    Ok(told(ends[0].as_ref().expect("just seen")))
                } else {
                    Err(format!("{ends:#?}\n{}", history()))
                }
            });
            assert_eq!(ends[0], "completed", "{id}: {ends:?}");
            agreed.insert(id.as_str(), ends);
        }
        let settled = healed.elapsed();

        let mut twice = 0;
        for (id, left) in &left {
            let Some(right) = right.get(id) else { continue };
            if left["epoch"] == right["epoch"] {
                continue;
            }
            twice += 1;
            let newer = if left["epoch"].as_u64() > right["epoch"].as_u64() { left } else { right };
            assert_eq!(agreed[id], told(newer), "{id}: the later attempt counts");
            for host in 0..5 {
                let (valid, overruled) = settlements(&lan, host, id);
                assert!(valid == 1 && overruled >= 1, "{id} was decided twice; {} hides it", lan.devices[host].name);
            }
        }
        for (side, reports) in [("left", &left), ("right", &right)] {
            for (id, report) in reports {
                let kept = told(report) == agreed[id];
                let (_, overruled) = settlements(&lan, 0, id);
                assert!(
                    kept || overruled >= 1,
                    "{id}: the {side} was told {report:#}, and history does not say what changed"
                );
            }
        }
        // No device changes its mind afterwards.
        for (id, ends) in &agreed {
            for host in [LEFT[1], RIGHT[1]] {
                let now = end(&lan, host, id).as_ref().map(told);
                assert_eq!(now.as_ref(), Some(ends), "{id} changed on {}", lan.devices[host].name);
            }
        }
        note(&format!(
            "split 3/2 for 20 s: {} tasks, {} of {} across it decided twice; all see all {met:?}, and agree {settled:?}, after it healed",
            ids.len(),
            twice,
            across.len()
        ));
    }
}
