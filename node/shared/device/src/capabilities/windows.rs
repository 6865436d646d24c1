//! Reads what Windows reports about its battery, and through PowerShell's `ConvertTo-Csv`. Compiled for all tests.

use super::{BatteryState, NO_GPU};

/// Lists the graphics CPUs.
#[cfg_attr(not(windows), expect(dead_code, reason = "only used on Windows"))]
pub(super) const GPU: &str =
    "Get-CimInstance Win32_VideoController | Select-Object Name | ConvertTo-Csv -NoTypeInformation";

/// The rows below the heading, without quotes. The queried values contain no commas.
fn rows<'a>(csv: &'a str, head: &str) -> Option<Vec<Vec<&'a str>>> {
    let mut lines = csv.lines().map(str::trim).filter(|line| !line.is_empty());
    let unquoted = |line: &'a str| line.split(',').map(|cell| cell.trim().trim_matches('"')).collect::<Vec<_>>();
    let Some(first) = lines.next() else { return Some(Vec::new()) };
    (unquoted(first).join(",") == head).then(|| lines.map(unquoted).collect())
}

/// All batteries combined, from the first three numbers of `SYSTEM_POWER_STATUS`, in which 255 is unknown. The outer
/// `None` means that Windows does not know, the inner one that there is no battery.
pub(super) fn battery([mains, flags, level]: [u8; 3]) -> Option<Option<BatteryState>> {
    const CHARGES: u8 = 8;
    const ABSENT: u8 = 128;
    if flags == u8::MAX {
        return None;
    }
    // A battery that stays empty on its charger is dead.
    if flags & ABSENT != 0 || (mains, flags & CHARGES, level) == (1, 0, 0) {
        return Some(None);
    }
    let level_percent = (level <= 100).then_some(level);
    let charging = (mains <= 1).then_some(mains == 1);
    let full = level_percent.map(|level| level == 100 && mains == 1);
    Some(Some(BatteryState { level_percent, charging, full, temperature_milli_c: None }))
}

/// The most powerful graphics CPU. Adapters that only display a picture do not count.
pub(super) fn gpu(csv: &str) -> Option<String> {
    let rows = rows(csv, "Name")?;
    let names = rows.iter().filter_map(|row| row.first());
    let real = names.filter(|name| {
        let name = name.to_lowercase();
        !["basic display", "basic render", "hyper-v", "remote display", "virtual"]
            .iter()
            .any(|word| name.contains(word))
    });
    let makers: Vec<_> = real.map(|name| super::hardware::maker(name)).collect();
    let best = makers.iter().find(|maker| **maker != "intel").or_else(|| makers.first());
    Some(best.map_or_else(|| NO_GPU.to_owned(), |maker| (*maker).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batteries_are_read_and_codes_are_understood() {
        let cases = [
            ([0, 1, 85], (Some(85), Some(false), Some(false))),
            ([1, 9, 85], (Some(85), Some(true), Some(false))),
            ([1, 1, 100], (Some(100), Some(true), Some(true))),
            ([0, 4, 0], (Some(0), Some(false), Some(false))),
            ([255, 0, 255], (None, None, None)),
        ];
        for (status, (level, charging, full)) in cases {
            let expected = BatteryState { level_percent: level, charging, full, temperature_milli_c: None };
            assert_eq!(battery(status), Some(Some(expected)), "{status:?}");
        }
        assert_eq!(battery([1, 4, 0]), Some(None), "dead, on its charger");
        assert_eq!((battery([1, 128, 255]), battery([255; 3])), (Some(None), None));
    }

    #[test]
    fn display_only_adapters_do_not_count() {
        let csv =
            |names: &[&str]| names.iter().fold("\"Name\"\r\n".to_owned(), |csv, name| csv + &format!("\"{name}\"\r\n"));
        assert_eq!(gpu(&csv(&["Intel(R) UHD Graphics", "NVIDIA GeForce RTX 3060"])).as_deref(), Some("nvidia"));
        assert_eq!(gpu(&csv(&["AMD Radeon(TM) Graphics"])).as_deref(), Some("amd"));
        assert_eq!(gpu(&csv(&["Microsoft Basic Display Adapter"])).as_deref(), Some(NO_GPU));
        assert_eq!((gpu("").as_deref(), gpu("error").as_deref()), (Some(NO_GPU), None));
    }
}
