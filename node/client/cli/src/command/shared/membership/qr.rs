//! QR codes in a terminal.

use anstyle::{AnsiColor, Style};
use qrcode::{Color, EcLevel, QrCode};

const DARK_ON_LIGHT: Style = AnsiColor::Black.on_default().bg_color(Some(anstyle::Color::Ansi(AnsiColor::BrightWhite)));

/// Draws the QR code with two rows per line, dark on light whatever the terminal's colours are. `None` if it would be
/// too large.
pub(crate) fn picture(text: &str) -> Option<String> {
    let code = QrCode::with_error_correction_level(text, EcLevel::L).ok()?;
    let width = code.width();
    let colours = code.into_colors();
    let margin = 2;
    let dark = |x: usize, y: usize| {
        let inside = (margin..margin + width).contains(&x) && (margin..margin + width).contains(&y);
        inside && colours[(y - margin) * width + x - margin] == Color::Dark
    };
    let size = width + 2 * margin;
    let mut drawn = String::new();

    for y in (0..size).step_by(2) {
        drawn.push_str(&DARK_ON_LIGHT.to_string());
        for x in 0..size {
            drawn.push(match (dark(x, y), dark(x, y + 1)) {
                (true, true) => '█',
                (true, false) => '▀',
                (false, true) => '▄',
                (false, false) => ' ',
            });
        }
        drawn.push_str(&format!("{DARK_ON_LIGHT:#}\n"));
    }
    Some(drawn)
}

#[cfg(test)]
mod tests {
    use super::picture;

    #[test]
    fn a_ticket_fits_into_a_picture_narrower_than_a_terminal() {
        let ticket = format!("rc1{}", "abcdefghijklmnopqrstuvwxyz234567".repeat(6));
        let text = picture(&ticket.to_ascii_uppercase()).expect("fits");
        let line = text.lines().next().expect("lines");
        let cells = line.chars().filter(|c| "█▀▄ ".contains(*c)).count();
        assert!((40..80).contains(&cells), "{cells}");
        assert_eq!(text.lines().count(), cells.div_ceil(2));
    }
}
