//! Draws line charts as SVG.

use anyhow::Result;
use plotters::prelude::*;

const SIZE: (u32, u32) = (640, 340);
const COLOURS: [RGBColor; 5] =
    [RGBColor(31, 111, 235), RGBColor(209, 36, 47), RGBColor(26, 127, 55), RGBColor(154, 103, 0), RGBColor(130, 80, 223)];

#[derive(Default)]
pub(crate) struct ChartLine {
    pub(crate) name: String,
    /// The points, ordered from left to right.
    pub(crate) points: Vec<(f64, f64)>,
    /// The values of x at which the measurement had no end. Each is marked by a cross above all points.
    pub(crate) failures: Vec<f64>,
}

pub(crate) struct Labels {
    pub(crate) title: &'static str,
    pub(crate) x: &'static str,
    pub(crate) y: &'static str,
}

/// Returns a chart of `lines`. Both axes begin at zero.
pub(crate) fn svg(labels: &Labels, lines: &[ChartLine]) -> Result<String> {
    let points = lines.iter().flat_map(|line| &line.points);
    let (x_end, y_end) = points.fold((1.0, 1.0), |(x_end, y_end), (x, y)| (x.max(x_end), y.max(y_end)));
    let x_end = lines.iter().flat_map(|line| &line.failures).copied().fold(x_end, f64::max);
    // Each line with failures gets a row of its own above the points.
    let row_height = y_end / 12.0;
    let rows = lines.iter().filter(|line| !line.failures.is_empty());
    let top = rows.fold(y_end, |top, _| top + row_height);
    let mut text = String::new();
    {
        let area = SVGBackend::with_string(&mut text, SIZE).into_drawing_area();
        area.fill(&WHITE)?;
        let mut chart = ChartBuilder::on(&area)
            .caption(labels.title, ("sans-serif", 16))
            .margin(12)
            .x_label_area_size(36)
            .y_label_area_size(48)
            .build_cartesian_2d(0.0..x_end, 0.0..top)?;
        chart.configure_mesh().max_light_lines(0).x_desc(labels.x).y_desc(labels.y).draw()?;
        let mut row = y_end;
        for (line, colour) in lines.iter().zip(COLOURS.iter().cycle()) {
            let style = colour.stroke_width(2);
            let drawn = chart.draw_series(LineSeries::new(line.points.iter().copied(), style))?;
            drawn.label(&line.name).legend(move |(x, y)| PathElement::new([(x, y), (x + 16, y)], style));
            if !line.failures.is_empty() {
                row += row_height;
                let crosses = chart.draw_series(line.failures.iter().map(|x| Cross::new((*x, row), 5, style)))?;
                crosses.label(format!("{}: no end", line.name)).legend(move |(x, y)| Cross::new((x + 8, y), 5, style));
            }
        }
        chart.configure_series_labels().position(SeriesLabelPosition::UpperLeft).background_style(WHITE).draw()?;
        area.present()?;
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_svg_chart_names_every_line_in_its_legend() {
        let line = |name: &str, y| ChartLine { name: name.to_owned(), points: vec![(0.0, 0.0), (10.0, y)], failures: vec![20.0] };
        let svg = svg(&Labels { title: "t", x: "x", y: "y" }, &[line("first line", 5.0), line("second line", 10.0)]).unwrap();
        assert!(svg.contains("first line") && svg.contains("second line: no end"));
    }
}
