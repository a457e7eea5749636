//! A chart of throughput and latency, as SVG.
//!
//! Contract: one self-contained picture that is legible in light and dark mode (the viewer's setting decides), in print and
//! without colours, because lines also differ in their marks. Throughput goes to the right, from 0, on a linear scale; latency
//! goes up, on a logarithmic scale. All text is escaped.

use std::io;

use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};
use quorate_core::display::thousands;

use crate::measurement::Measurement;

const SIZE: (u32, u32) = (760, 460);
const LEFT: i32 = 86;

const INK: RGBColor = RGBColor(0x1f, 0x23, 0x28);
const SOFT: RGBColor = RGBColor(0x59, 0x63, 0x6e);
const GRID: RGBColor = RGBColor(0xd1, 0xd9, 0xe0);
const P50: RGBColor = RGBColor(0x05, 0x50, 0xae);
const P99: RGBColor = RGBColor(0xb3, 0x40, 0x0b);
const DARK_MODE: [(RGBColor, &str); 6] = [
    (WHITE, "#0d1117"),
    (INK, "#f0f6fc"),
    (SOFT, "#9198a1"),
    (GRID, "#30363d"),
    (P50, "#79c0ff"),
    (P99, "#ffa657"),
];

/// Latency against throughput, for several runs.
#[derive(Debug, Clone)]
pub struct Chart {
    /// The heading.
    pub title: String,
    /// The line below the heading.
    pub subtitle: String,
    /// The runs, in the order in which lines connect them.
    pub points: Vec<Point>,
}

/// One run in a [`Chart`].
#[derive(Debug, Clone)]
pub struct Point {
    label: String,
    throughput: u64,
    p50_us: u64,
    p99_us: u64,
}

impl Point {
    /// Returns `None` if the run has no latency to show.
    pub fn new(label: String, measurement: &Measurement) -> Option<Self> {
        let (throughput, latency) = (measurement.total.operations_per_second, measurement.total.latency_us?);
        // A logarithmic axis has no zero.
        Some(Self { label, throughput, p50_us: latency.p50.max(1), p99_us: latency.p99.max(1) })
    }
}

impl Chart {
    /// Renders the chart as an SVG document.
    pub fn svg(&self) -> String {
        let mut svg = String::new();
        self.draw(&mut svg).expect("writing to a string does not fail");
        // plotters supports neither an accessible name nor style sheets, and it pads text with line breaks.
        let title = self.title.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let head = format!(" role=\"img\"><title>{title}</title><style>{}</style>", dark_mode());
        svg.replacen('>', &head, 1).replace("\">\n", "\">").replace("\n</text>", "</text>")
    }

    fn draw(&self, svg: &mut String) -> Result<(), DrawingAreaErrorKind<io::Error>> {
        let area = SVGBackend::with_string(svg, SIZE).into_drawing_area();
        area.fill(&WHITE)?;
        area.draw_text(&self.title, &font(20).style(FontStyle::Bold).color(&INK), (LEFT, 16))?;
        area.draw_text(&self.subtitle, &font(15).color(&SOFT), (LEFT, 40))?;
        let fastest = self.points.iter().map(|point| point.throughput).max().unwrap_or(0);
        let ticks = self.latency_ticks();
        let latency = (ticks[0]..ticks[ticks.len() - 1]).log_scale().with_key_points(ticks);
        let mut plot = ChartBuilder::on(&area)
            .margin(16)
            .margin_top(72)
            .margin_right(30)
            .x_label_area_size(44)
            .y_label_area_size(LEFT - 16)
            // The extra tenth leaves room for the names of the lines.
            .build_cartesian_2d(0..fastest.saturating_add(fastest / 10 + 1), latency)?;
        plot.configure_mesh()
            .x_desc("operations per second")
            .y_desc("latency (log scale)")
            .x_labels(8)
            .x_label_formatter(&|rate| thousands(usize::try_from(*rate).unwrap_or(usize::MAX)))
            .y_label_formatter(&|micros| time(*micros))
            .label_style(font(15).color(&SOFT))
            .axis_desc_style(font(15).color(&INK))
            .axis_style(SOFT)
            .bold_line_style(GRID)
            .light_line_style(TRANSPARENT)
            .draw()?;
        let pixels =
            |point: &Point| [point.p50_us, point.p99_us].map(|y| plot.backend_coord(&(point.throughput, y)));
        let (p50, p99): (Vec<_>, Vec<_>) =
            self.points.iter().map(pixels).map(|[p50, p99]| (p50, p99)).unzip();
        let label = font(14).color(&SOFT).pos(Pos::new(HPos::Center, VPos::Center));
        let bottom = plot.plotting_area().get_pixel_range().1.end;
        for (point, &(x, y)) in self.points.iter().zip(&p50) {
            area.draw(&Circle::new((x, y), 4, P50.filled()))?;
            // Below the point, unless the axis is there.
            area.draw_text(&point.label, &label, (x, if y + 22 > bottom { y - 14 } else { y + 14 }))?;
        }
        for &(x, y) in &p99 {
            area.draw(&Rectangle::new([(x - 4, y - 4), (x + 4, y + 4)], P99.filled()))?;
        }
        for (name, color, line) in [("p50", P50, p50), ("p99", P99, p99)] {
            if let Some(&(x, y)) = line.last() {
                area.draw_text(name, &font(15).style(FontStyle::Bold).color(&color), (x + 10, y - 16))?;
            }
            area.draw(&PathElement::new(line, color.stroke_width(2)))?;
        }
        area.present()
    }

    /// 1, 2 and 5 times each power of ten, over the whole decades that contain the points.
    fn latency_ticks(&self) -> Vec<u64> {
        let first = self.points.iter().map(|point| point.p50_us.ilog10()).min().unwrap_or(0);
        let last =
            self.points.iter().filter_map(|point| (point.p99_us - 1).checked_ilog10()).fold(first, u32::max);
        let decade = |power| [2, 5, 10].map(|factor| 10_u64.pow(power).saturating_mul(factor));
        [10_u64.pow(first)].into_iter().chain((first..=last).flat_map(decade)).collect()
    }
}

fn font(size: u32) -> FontDesc<'static> {
    ("system-ui, 'DejaVu Sans', sans-serif", size).into_font()
}

fn dark_mode() -> String {
    let rules = DARK_MODE.map(|(RGBColor(red, green, blue), dark)| {
        let light = format!("#{red:02X}{green:02X}{blue:02X}");
        format!("[fill='{light}']{{fill:{dark}}}[stroke='{light}']{{stroke:{dark}}}")
    });
    format!("@media (prefers-color-scheme: dark){{{}}}", rules.concat())
}

/// A round time: `500 µs`, `2 ms`, `1 s`.
fn time(micros: u64) -> String {
    match micros {
        0..1_000 => format!("{micros} µs"),
        1_000..1_000_000 => format!("{} ms", micros / 1_000),
        _ => format!("{} s", micros / 1_000_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chart(points: &[(&str, u64, u64, u64)]) -> Chart {
        let points = points.iter().map(|&(label, throughput, p50_us, p99_us)| Point {
            label: label.to_owned(),
            throughput,
            p50_us,
            p99_us,
        });
        Chart {
            title: "put <certified> & \"verified\"".to_owned(),
            subtitle: "256-byte values".to_owned(),
            points: points.collect(),
        }
    }

    fn attributes<'a>(svg: &'a str, name: &str) -> Vec<&'a str> {
        svg.split(&format!(" {name}=\"")).skip(1).filter_map(|rest| rest.split('"').next()).collect()
    }

    #[test]
    fn a_picture_has_its_parts() {
        let svg = chart(&[
            ("1", 950, 1_020, 2_100),
            ("8", 3_800, 1_900, 5_300),
            ("64", 8_200, 7_700, 16_000),
            ("256", 9_900, 25_000, 61_000),
        ])
        .svg();
        assert!(svg.starts_with("<svg ") && svg.contains(" xmlns=") && svg.ends_with("</svg>\n"));
        let count = |part: &str| svg.matches(part).count();
        assert_eq!((count("stroke-width=\"2\""), count("<circle"), count(" width=\"8\"")), (2, 4, 4));
        for words in [
            "operations per second",
            "latency (log scale)",
            "1 ms",
            "100 ms",
            "2,000",
            "10,000",
            "256",
            "p99",
        ] {
            assert!(svg.contains(&format!(">{words}<")), "{words}:\n{svg}");
        }
        assert!(
            svg.contains("put &lt;certified&gt; &amp; &quot;verified&quot;") && !svg.contains("<certified>")
        );
        assert!(svg.contains("prefers-color-scheme: dark"));
        for name in ["fill", "stroke"] {
            for color in attributes(&svg, name) {
                assert!(
                    color == "none" || svg.contains(&format!("[{name}='{color}']")),
                    "{color} has no dark mode"
                );
            }
        }
        assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
    }

    #[test]
    fn throughput_is_linear_and_latency_is_logarithmic() {
        let chart = chart(&[("", 0, 100, 100), ("", 10_000, 1_000, 1_000), ("", 20_000, 10_000, 80_000)]);
        assert_eq!(
            chart.latency_ticks(),
            [100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000]
        );
        let svg = chart.svg();
        let [x, y] = ["cx", "cy"].map(|name| {
            attributes(&svg, name).iter().map(|pixel| pixel.parse().unwrap()).collect::<Vec<i32>>()
        });
        assert!(x[0] == LEFT && x[0] < x[1] && y[0] > y[1], "{x:?} {y:?}");
        for pixels in [x, y] {
            assert!((pixels[1] - pixels[0]).abs_diff(pixels[2] - pixels[1]) <= 1, "{pixels:?}");
        }
    }

    #[test]
    fn a_chart_without_a_range_is_still_drawn() {
        for chart in [chart(&[]), chart(&[("", 0, 5, 5)]), chart(&[("", 1, 1, 1)])] {
            assert_eq!(chart.latency_ticks(), [1, 2, 5, 10]);
            let svg = chart.svg();
            assert!(svg.contains("<polyline") && !svg.contains("NaN"), "{svg}");
        }
    }
}
