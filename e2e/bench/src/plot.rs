//! The pictures of the page, as SVG.

use std::ops::Range;

use anyhow::Result;
use plotters::{
    coord::Shift,
    prelude::*,
    style::text_anchor::{HPos, Pos, VPos},
};

use crate::{
    matrix::{CELLS, Cell, Cores, Load, Request, Transport},
    page::figure,
    results::{Comparison, Measure, Results, Spread},
};

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;

/// Colours that most people can tell apart.
const FIRST: RGBColor = RGBColor(0, 114, 178);
const SECOND: RGBColor = RGBColor(230, 159, 0);
const THIRD: RGBColor = RGBColor(0, 158, 115);

const WIDTH: u32 = 900;
const ROW_HEIGHT: u32 = 20;
const TEXT: (&str, u32) = ("sans-serif", 15);
const TITLE: (&str, u32) = ("sans-serif", 20);

/// How many times better than etcd is still shown as it is, in powers of two.
const BEST: f64 = 5.0;
const WORST: f64 = -2.0;

fn draw(height: u32, drawing: impl FnOnce(&Area<'_>) -> Result<()>) -> Result<String> {
    let mut svg = String::new();
    let area = SVGBackend::with_string(&mut svg, (WIDTH, height)).into_drawing_area();
    area.fill(&WHITE)?;
    drawing(&area)?;
    area.present()?;
    drop(area);
    Ok(svg)
}

/// Every cell in a row, with how many times better than etcd kvnode is.
pub fn advantages(results: &Results) -> Result<String> {
    let shown = |cell: &&Cell| results.compare(cell, Measure::Cpu).is_some();
    let cells: Vec<&Cell> = CELLS.iter().filter(shown).rev().collect();
    let rows = u32::try_from(cells.len())?;
    draw(ROW_HEIGHT * rows + 90, |area| {
        let mut chart = ChartBuilder::on(area)
            .caption("How many times better than etcd", TITLE)
            .margin(12)
            .x_label_area_size(30)
            .y_label_area_size(330)
            .build_cartesian_2d(WORST..BEST, 0.0..f64::from(rows))?;
        let times = |power: &f64| format!("{}×", power.exp2());
        let mut mesh = chart.configure_mesh();
        mesh.disable_y_mesh().disable_y_axis().x_labels(8).max_light_lines(0).x_label_formatter(&times);
        mesh.label_style(TEXT).draw()?;
        let line = |from, to, colour: RGBAColor| PathElement::new([from, to], colour.stroke_width(1));
        chart.draw_series((1..rows).map(f64::from).map(|y| line((WORST, y), (BEST, y), BLACK.mix(0.1))))?;
        chart.draw_series([line((0.0, 0.0), (0.0, f64::from(rows)), BLACK.mix(1.0))])?;
        let beside = TEXT.into_text_style(area).pos(Pos::new(HPos::Right, VPos::Center));
        for (cell, row) in cells.iter().zip(0..) {
            let (x, y) = chart.backend_coord(&(WORST, f64::from(row) + 0.5));
            area.draw(&Text::new(cell.to_string(), (x - 8, y), beside.clone()))?;
        }
        let shown = [(Measure::Rate, FIRST, 0.7), (Measure::P99, SECOND, 0.5), (Measure::Cpu, THIRD, 0.3)];
        for (measure, colour, height) in shown {
            let points = cells.iter().zip(0..).filter_map(|(cell, row)| {
                let ratio = results.compare(cell, measure)?.ratio();
                let power = measure.advantage(ratio).log2().clamp(WORST, BEST);
                Some(Circle::new((power, f64::from(row) + height), 4, colour.filled()))
            });
            chart
                .draw_series(points)?
                .label(measure.words().0)
                .legend(move |(x, y)| Circle::new((x + 8, y), 4, colour.filled()));
        }
        let mut legend = chart.configure_series_labels();
        legend.position(SeriesLabelPosition::UpperRight).background_style(WHITE).border_style(BLACK.mix(0.3));
        Ok(legend.label_font(TEXT).draw()?)
    })
}

/// Puts by number of clients.
pub fn clients(results: &Results) -> Result<String> {
    let axis =
        Axis { name: "clients", powers: 0.0..3.0, of: |cell| is_plain_put(cell).then_some(cell.clients) };
    side_by_side(results, &axis, [(Measure::Rate, "Puts a second"), (Measure::Cpu, "Server CPU a put, µs")])
}

/// What it takes to hold more and more keys.
pub fn growth(results: &Results) -> Result<String> {
    let axis =
        Axis { name: "keys", powers: 3.0..6.7, of: |cell| (cell.load == Load::Fill).then_some(cell.keys) };
    side_by_side(
        results,
        &axis,
        [(Measure::Memory, "Memory, MiB"), (Measure::Restart, "Restart after a kill, s")],
    )
}

/// What grows from left to right, in powers of ten.
struct Axis {
    name: &'static str,
    powers: Range<f64>,
    /// Where a cell lies on it, if it belongs to the picture.
    of: fn(&Cell) -> Option<usize>,
}

fn side_by_side(results: &Results, axis: &Axis, measures: [(Measure, &str); 2]) -> Result<String> {
    draw(380, |area| {
        for (half, (measure, title)) in area.split_evenly((1, 2)).iter().zip(measures) {
            curves(half, results, axis, measure, title)?;
        }
        Ok(())
    })
}

fn curves(area: &Area<'_>, results: &Results, axis: &Axis, measure: Measure, title: &str) -> Result<()> {
    let curve = |members: usize, of: fn(Comparison) -> Spread| -> Vec<(f64, Spread)> {
        let cells = CELLS.iter().filter(|cell| cell.members == members);
        let point =
            |cell: &Cell| Some((((axis.of)(cell)? as f64).log10(), of(results.compare(cell, measure)?)));
        cells.filter_map(point).collect()
    };
    let curves = [
        ("kvnode", FIRST.mix(1.0), curve(1, |both| both.kvnode)),
        ("etcd", SECOND.mix(1.0), curve(1, |both| both.etcd)),
        ("kvnode, 3 members", FIRST.mix(0.4), curve(3, |both| both.kvnode)),
        ("etcd, 3 members", SECOND.mix(0.4), curve(3, |both| both.etcd)),
    ];
    let highest = curves.iter().flat_map(|(_, _, points)| points).map(|(_, spread)| spread.high);
    let mut chart = ChartBuilder::on(area)
        .caption(title, TITLE)
        .margin(12)
        .x_label_area_size(40)
        .y_label_area_size(60)
        .build_cartesian_2d(
            axis.powers.start - 0.1..axis.powers.end + 0.1,
            0.0..highest.fold(1.0, f64::max) * 1.1,
        )?;
    let mut mesh = chart.configure_mesh();
    mesh.x_labels(4).max_light_lines(0).x_desc(axis.name).label_style(TEXT);
    mesh.x_label_formatter(&|power| tick(10_f64.powf(*power))).y_label_formatter(&|value| tick(*value));
    mesh.draw()?;
    for (name, colour, points) in curves.into_iter().filter(|(_, _, points)| !points.is_empty()) {
        let line = points.iter().map(|(clients, spread)| (*clients, spread.median));
        chart
            .draw_series(LineSeries::new(line, colour.stroke_width(3)))?
            .label(name)
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 16, y)], colour.stroke_width(3)));
        chart.draw_series(points.iter().map(|(clients, spread)| {
            ErrorBar::new_vertical(*clients, spread.low, spread.median, spread.high, colour.filled(), 8)
        }))?;
    }
    // The colours of one picture are those of the other.
    if matches!(measure, Measure::Rate | Measure::Memory) {
        let mut legend = chart.configure_series_labels();
        legend.position(SeriesLabelPosition::UpperLeft).background_style(WHITE).border_style(BLACK.mix(0.3));
        legend.label_font(TEXT).draw()?;
    }
    Ok(())
}

/// A number on an axis, without zeros after its point.
fn tick(value: f64) -> String {
    let text = figure(value);
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').to_owned() } else { text }
}

fn is_plain_put(cell: &Cell) -> bool {
    cell.load == Load::Cycle(&[Request::Put])
        && cell.beside.is_none()
        && (cell.transport, cell.cores) == (Transport::Plain, Cores::Apart)
}
