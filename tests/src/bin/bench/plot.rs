//! Draws a line chart of two series as SVG, for the manual.

use crate::{Result, arguments::Arguments};

const WIDTH: f64 = 520.0;
const HEIGHT: f64 = 220.0;
const COLORS: [&str; 2] = ["#3b5bdb", "#868e96"];

/// A chart whose axes begin at zero. Its texts must not contain markup.
pub(crate) struct Plot {
    pub title: &'static str,
    pub x_label: &'static str,
    /// The names and the points, Jeroboam's first.
    pub series: [(&'static str, Vec<(f64, f64)>); 2],
}

impl Plot {
    /// Writes `NAME.svg` to the directory of `--plots`, if it is given. Creates the directory.
    pub(crate) fn save(&self, arguments: &Arguments, name: &str) -> Result<()> {
        let Some(directory) = &arguments.plots else { return Ok(()) };
        std::fs::create_dir_all(directory)?;
        Ok(std::fs::write(directory.join(format!("{name}.svg")), self.svg())?)
    }

    fn svg(&self) -> String {
        let points = || self.series.iter().flat_map(|(_, points)| points);
        let (right, highest) =
            points().fold((1.0_f64, 1.0_f64), |(right, top), (x, y)| (right.max(*x), top.max(*y)));
        let step = tick(highest);
        let top = (highest / step).ceil() * step;
        let place = |x: f64, y: f64| (x / right * WIDTH, HEIGHT - y / top * HEIGHT);
        let mut lines = vec![
            r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="-64 -44 680 310" width="680" font-family="sans-serif" font-size="13" fill="#212529">"##.to_owned(),
            r#"<rect x="-64" y="-44" width="680" height="310" fill="white"/>"#.to_owned(),
            format!(r#"<text y="-20" font-weight="bold">{}</text>"#, self.title),
            format!(r#"<text x="{}" y="{}" text-anchor="middle">{}</text>"#, WIDTH / 2.0, HEIGHT + 38.0, self.x_label),
        ];
        for value in (0..).map(|count| f64::from(count) * step).take_while(|value| *value <= top) {
            let (_, y) = place(0.0, value);
            lines.push(format!(
                r##"<path d="M0 {y:.1}h{WIDTH}" stroke="#dee2e6"/><text x="-8" y="{y:.1}" dy="4" text-anchor="end">{value}</text>"##
            ));
        }
        for (value, _) in &self.series[0].1 {
            lines.push(format!(
                r#"<text x="{:.1}" y="{}" text-anchor="middle">{value}</text>"#,
                place(*value, 0.0).0,
                HEIGHT + 18.0
            ));
        }
        for (row, ((name, points), color)) in (0..).zip(self.series.iter().zip(COLORS)) {
            let placed: Vec<(f64, f64)> = points.iter().map(|(x, y)| place(*x, *y)).collect();
            let path: Vec<String> = placed.iter().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
            lines.push(format!(
                r#"<polyline points="{}" fill="none" stroke="{color}" stroke-width="2"/>"#,
                path.join(" ")
            ));
            lines.extend(
                placed
                    .iter()
                    .map(|(x, y)| format!(r#"<circle cx="{x:.1}" cy="{y:.1}" r="4" fill="{color}"/>"#)),
            );
            lines.push(format!(
                r#"<text x="{}" y="{}" fill="{color}">● {name}</text>"#,
                WIDTH + 12.0,
                12 + 20 * row
            ));
        }
        lines.join("\n") + "\n</svg>\n"
    }
}

/// Returns the distance of at most five grid lines: 1, 2 or 5 times a power of ten.
fn tick(highest: f64) -> f64 {
    let power = 10_f64.powf((highest / 5.0).log10().floor());
    [1.0, 2.0, 5.0]
        .map(|factor| factor * power)
        .into_iter()
        .find(|step| step * 5.0 >= highest)
        .unwrap_or(10.0 * power)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_are_scaled_to_a_round_top() {
        let series = [("ours", vec![(1.0, 0.0), (2.0, 3700.0)]), ("other", vec![(2.0, 2000.0)])];
        let svg = Plot { title: "t", x_label: "x", series }.svg();
        assert!(svg.contains(">4000</text>") && svg.contains(r#"points="260.0,220.0 520.0,16.5""#), "{svg}");
    }
}
