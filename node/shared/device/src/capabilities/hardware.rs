//! Detects graphics CPUs and sensors, once at the start.

use std::path::{Path, PathBuf};

use super::{NO_GPU, SystemDirs, entries, read_text};

/// Drivers of graphics CPUs that are part of the chip and have no vendor number.
const CHIP_GPU_DRIVERS: [&str; 10] =
    ["panfrost", "panthor", "lima", "v3d", "vc4-drm", "msm_dpu", "msm-mdss", "adreno", "etnaviv-gpu", "tegra-gr2d"];

/// The sensor kind for each prefix of an industrial-I/O device's file names.
const CHANNELS: [(&str, &str); 8] = [
    ("in_accel", "accelerometer"),
    ("in_anglvel", "gyroscope"),
    ("in_humidityrelative", "humidity"),
    ("in_illuminance", "light"),
    ("in_magn", "magnetometer"),
    ("in_pressure", "barometer"),
    ("in_proximity", "proximity"),
    ("in_temp", "thermometer"),
];

/// Whether the kernel shows its devices at all. On phones it does not, so a device that is not found there is unknown,
/// not missing.
fn shows_devices(roots: &SystemDirs) -> bool {
    std::fs::read_dir(roots.sys.join("class")).is_ok()
}

/// The graphics CPU: `nvidia`, `amd`, `intel`, or the driver of one that is part of the chip. Virtual ones of
/// virtual machines do not count, because they cannot compute.
pub(super) fn gpu(roots: &SystemDirs) -> Option<String> {
    let cards = entries(roots.sys.join("class/drm"));
    let is_card = |path: &&PathBuf| {
        let number = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_prefix("card"));
        // `card0-HDMI-A-1` is a connector.
        number.is_some_and(|number| !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit()))
    };
    let mut found: Vec<String> = cards.iter().filter(is_card).filter_map(|card| card_name(card)).collect();
    // A laptop with two graphics CPUs reports the more powerful one.
    found.sort_by_key(|name| (name == "intel", name.clone()));
    found.into_iter().next().or_else(|| shows_devices(roots).then(|| NO_GPU.to_owned()))
}

pub(super) fn card_name(card: &Path) -> Option<String> {
    let maker = match read_text(card.join("device/vendor")).as_deref() {
        Some("0x10de") => Some("nvidia"),
        Some("0x1002") => Some("amd"),
        Some("0x8086") => Some("intel"),
        _ => None,
    };
    let driver = || {
        let event = read_text(card.join("device/uevent"))?;
        let driver = event.lines().find_map(|line| line.strip_prefix("DRIVER="))?;
        CHIP_GPU_DRIVERS.into_iter().find(|known| *known == driver)
    };
    maker.or_else(driver).map(str::to_owned)
}

/// The vendor of a graphics CPU, from its model name.
#[cfg(any(target_os = "macos", windows, test))]
pub(super) fn maker(model: &str) -> &'static str {
    const MAKERS: [(&str, &str); 8] = [
        ("nvidia", "nvidia"),
        ("geforce", "nvidia"),
        ("amd", "amd"),
        ("radeon", "amd"),
        ("apple", "apple"),
        ("intel", "intel"),
        ("adreno", "adreno"),
        ("mali", "mali"),
    ];
    let model = model.to_lowercase();
    MAKERS.iter().find(|(part, _)| model.contains(part)).map_or("other", |(_, maker)| maker)
}

/// Kinds of sensors, ordered by name.
pub(super) fn sensors(roots: &SystemDirs) -> Option<Vec<String>> {
    let found = named(sensor_devices(roots).into_iter().map(|(kind, _)| kind).collect());
    (!found.is_empty() || shows_devices(roots)).then_some(found)
}

/// The entries of sensors in `/sys`, with their kinds.
pub(super) fn sensor_devices(roots: &SystemDirs) -> Vec<(&'static str, PathBuf)> {
    let mut found = Vec::new();
    for device in entries(roots.sys.join("bus/iio/devices")) {
        let files = entries(&device);
        let names = || files.iter().filter_map(|file| file.file_name()?.to_str());
        let kinds = CHANNELS.iter().filter(|(channel, _)| names().any(|name| name.starts_with(channel)));
        found.extend(kinds.map(|(_, kind)| (*kind, device.clone())));
    }
    found.extend(entries(roots.sys.join("class/gnss")).into_iter().map(|device| ("gps", device)));
    // Boards also list their video codecs as video devices; those with the USB camera driver are cameras.
    let is_camera = |dir: &PathBuf| read_text(dir.join("device/uevent")).is_some_and(|t| t.contains("DRIVER=uvcvideo"));
    let videos = entries(roots.sys.join("class/video4linux"));
    found.extend(videos.into_iter().filter(is_camera).map(|device| ("camera", device)));
    found
}

/// Parses the output of `termux-sensor -l`; `None` if it is anything else.
#[cfg(any(target_os = "linux", target_os = "android", test))]
pub(super) fn termux_sensors(json: &str) -> Option<Vec<String>> {
    const KINDS: [(&str, &str); 8] = [
        ("accelerometer", "accelerometer"),
        ("gyro", "gyroscope"),
        ("humidity", "humidity"),
        ("light", "light"),
        ("magnet", "magnetometer"),
        ("pressure", "barometer"),
        ("baro", "barometer"),
        ("proximity", "proximity"),
    ];
    let value: serde_json::Value = serde_json::from_str(json).ok()?;
    let list = value.get("sensors")?.as_array()?;
    let names = list.iter().filter_map(|name| name.as_str()).map(str::to_lowercase);
    let kinds = |name: String| KINDS.iter().filter(move |(part, _)| name.contains(part)).map(|(_, kind)| *kind);
    Some(named(names.flat_map(kinds).collect()))
}

/// Whether the output of `termux-camera-info` lists a camera. Termux has no such list for position sensors, and asking
/// for a position starts a search that drains the battery; so the owner configures whether there is `gps`.
#[cfg(any(target_os = "linux", target_os = "android", test))]
pub(super) fn termux_camera(json: &str) -> bool {
    serde_json::from_str::<Vec<serde_json::Value>>(json).is_ok_and(|cameras| !cameras.is_empty())
}

fn named(mut kinds: Vec<&str>) -> Vec<String> {
    kinds.sort_unstable();
    kinds.dedup();
    kinds.into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::super::fixture::FixtureDir;
    use super::*;

    #[test]
    fn graphics_processors_that_compute_are_found() {
        let fixture = FixtureDir::new(&[
            ("sys/class/drm/card0/device/vendor", "0x1af4"),
            ("sys/class/drm/card0-Virtual-1/device/vendor", "0x10de"),
            ("sys/class/drm/renderD128/device/vendor", "0x10de"),
        ]);
        assert_eq!(gpu(&fixture.roots()).as_deref(), Some(NO_GPU));
        assert_eq!(gpu(&FixtureDir::new(&[]).roots()), None, "the kernel shows no devices");
        fixture.write("sys/class/drm/card1/device/uevent", "DRIVER=panfrost\nOF_NAME=gpu\n");
        assert_eq!(gpu(&fixture.roots()).as_deref(), Some("panfrost"));
        fixture.write("sys/class/drm/card1/device/vendor", "0x8086");
        fixture.write("sys/class/drm/card2/device/vendor", "0x10de");
        assert_eq!(gpu(&fixture.roots()).as_deref(), Some("nvidia"));
    }

    #[test]
    fn sensors_are_named_by_what_they_measure() {
        let fixture = FixtureDir::new(&[
            ("sys/bus/iio/devices/iio:device0/in_accel_x_raw", "1"),
            ("sys/bus/iio/devices/iio:device0/in_accel_y_raw", "1"),
            ("sys/bus/iio/devices/iio:device1/in_illuminance_raw", "1"),
            ("sys/class/video4linux/video0/device/uevent", "DRIVER=bcm2835-codec"),
            ("sys/class/gnss/gnss0/dev", "1:1"),
        ]);
        let sensors = |roots: &SystemDirs| sensors(roots).unwrap();
        assert_eq!(sensors(&fixture.roots()), ["accelerometer", "gps", "light"]);
        fixture.write("sys/class/video4linux/video1/device/uevent", "DEVTYPE=usb_interface\nDRIVER=uvcvideo\n");
        assert_eq!(sensors(&fixture.roots()), ["accelerometer", "camera", "gps", "light"]);
        let json = r#"{"sensors": ["BMI160 Accelerometer", "BMI160 Gyroscope", "Uncalibrated Gyroscope", "SOTER"]}"#;
        assert_eq!(termux_sensors(json).unwrap(), ["accelerometer", "gyroscope"]);
        assert_eq!(termux_sensors(r#"{"sensors": [1]}"#), Some(Vec::new()));
        assert_eq!((termux_sensors("no app"), termux_sensors(r#"{"error": "x"}"#)), (None, None));
        assert!(termux_camera(r#"[{"id": "0", "facing": "back"}]"#));
        assert!(!termux_camera("[]") && !termux_camera(r#"{"API_ERROR": "x"}"#) && !termux_camera(""));
        assert_eq!(super::sensors(&FixtureDir::new(&[]).roots()), None);
    }
}
