//! The page that shows the results, and all files that go with it.

use std::{fmt::Write, fs, path::Path};

use anyhow::{Context, Result};

use crate::{
    matrix::{CELLS, Cell},
    plot,
    results::{Comparison, Measure, Results},
};

/// Below a folder of documents.
const PAGE: &str = "performance.md";
const RESULTS: &str = "performance/results.jsonl";
/// Written by people: why etcd is better where it is. A line is a cell, a measure and the reason, with ` | ` between them.
const EXPLANATIONS: &str = "performance/explanations.txt";

/// What the table at the head compares.
const HEADLINE: [Measure; 5] = [Measure::Rate, Measure::P99, Measure::Cpu, Measure::Written, Measure::Memory];

const EVERYTHING: [Measure; 10] = [
    Measure::Rate,
    Measure::Beside,
    Measure::P50,
    Measure::P99,
    Measure::Cpu,
    Measure::Written,
    Measure::Memory,
    Measure::Disk,
    Measure::Restart,
    Measure::Generator,
];

/// A load generator that is busy for a larger share of the time is what limits the requests.
const BUSY: f64 = 0.95;

/// Writes the page, its pictures and its results below a folder of documents, where explanations lie already.
pub fn publish(docs: &Path, results: &Results) -> Result<()> {
    for (name, text) in files(docs, results)? {
        let path = docs.join(name);
        fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

fn files(docs: &Path, results: &Results) -> Result<[(&'static str, String); 5]> {
    let path = docs.join(EXPLANATIONS);
    let explanations = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    Ok([
        (PAGE, render(results, &explanations)?),
        (RESULTS, results.write()?),
        ("performance/advantages.svg", plot::advantages(results)?),
        ("performance/clients.svg", plot::clients(results)?),
        ("performance/growth.svg", plot::growth(results)?),
    ])
}

fn render(results: &Results, explanations: &str) -> Result<String> {
    let about = &results.about;
    let mut page = String::new();
    write!(
        page,
        "# Performance\n\n\
         kvnode ({}) beside etcd ({}) under the same loads, with the same flags, on the same disk. `make bench` measures \
         anew and writes this page.\n\n\
         Machine: {}.\n\n\
         The first column is kvnode's own figure. The others are ratios, kvnode : etcd, so 0.50 is half of what etcd takes; \
         **bold** is where etcd is better.\n\n",
        about.kvnode, about.etcd, about.machine,
    )?;
    headline(&mut page, results)?;
    write!(
        page,
        "\n![How many times better than etcd kvnode is in each cell](performance/advantages.svg)\n\n\
         ![Puts a second and CPU a put, by number of clients](performance/clients.svg)\n\n\
         ![Memory and the time of a restart, by number of keys](performance/growth.svg)\n\n\
         ## Where etcd is better\n\n"
    )?;
    let losses = losses(results, explanations);
    page += if losses.is_empty() { "Nowhere in these cells.\n" } else { &losses };
    page += METHOD;
    let (seconds, runs) = (about.seconds, about.runs);
    write!(page, "A load lasted {seconds} s, and each server ran {runs} times.\n\n## All cells\n\n")?;
    details(&mut page, results)?;
    let is_measured =
        |cell: &&Cell| EVERYTHING.iter().any(|measure| results.compare(cell, *measure).is_some());
    let lacking: Vec<String> = CELLS.iter().filter(|cell| !is_measured(cell)).map(Cell::to_string).collect();
    if !lacking.is_empty() {
        writeln!(page, "\nNot measured in this run: {}.", lacking.join("; "))?;
    }
    Ok(page)
}

const METHOD: &str = "
## How it is measured

Each cell starts fresh clusters of both servers in turn (kvnode, etcd, etcd, kvnode), fills them with 10,000 keys unless the
cell names a number, and lets its clients send one request after the other. Values have 256 bytes unless the cell names a size.
Ten clients share a connection, which sends together what is ready together, as Go's clients do, and of three members all serve clients. The servers share one core and the load generator has another;
\"shared cores\" means that everything runs on both. With TLS, gRPC has a port of its own
(`--listen-client-http-urls`), on which etcd is several times faster than on a shared one. Data is synced to disk as both servers do it by default. One cell puts
with etcd's own `benchmark` instead, and shows whether the two load generators agree.

Figures are medians, with the quartiles in brackets. CPU and memory are those of the server processes, of all members
together, as Linux accounts for them, and bytes written are what reaches the disk. At rest, the clusters are empty and a request is a
second of a member's life. A put that watchers hear of is over when the last of them has heard. † marks cells in which the load generator had no time
left, so that kvnode could have answered more requests. ";

fn headline(page: &mut String, results: &Results) -> Result<()> {
    let names = HEADLINE.map(|measure| measure.words().0);
    writeln!(page, "| load | kvnode | {} |\n|---|--:|{}", names.join(" | "), "--:|".repeat(names.len()))?;
    for cell in CELLS.iter().filter(|cell| cell.headline) {
        let ratios = HEADLINE.map(|measure| results.compare(cell, measure).map(|both| ratio(measure, &both)));
        if ratios.iter().any(Option::is_some) {
            let own = results.compare(cell, Measure::Rate).map(|both| figure(both.kvnode.median) + "/s");
            let busy = if generator_is_busy(results, cell) { " †" } else { "" };
            let ratios = ratios.map(Option::unwrap_or_default);
            writeln!(page, "| {cell} | {}{busy} | {} |", own.unwrap_or_default(), ratios.join(" | "))?;
        }
    }
    Ok(())
}

fn details(page: &mut String, results: &Results) -> Result<()> {
    page.push_str("| cell | | kvnode | etcd | kvnode : etcd |\n|---|---|--:|--:|--:|\n");
    for cell in CELLS {
        let mut name = cell.to_string();
        for measure in EVERYTHING {
            let Some(both) = results.compare(cell, measure) else { continue };
            let (what, unit) = measure.words();
            let [kvnode, etcd] = [both.kvnode, both.etcd].map(|spread| {
                format!("{}{unit} ({}–{})", figure(spread.median), figure(spread.low), figure(spread.high))
            });
            let busy = if measure == Measure::Rate && generator_is_busy(results, cell) { " †" } else { "" };
            writeln!(page, "| {name} | {what} | {kvnode}{busy} | {etcd} | {} |", ratio(measure, &both))?;
            name.clear();
        }
    }
    Ok(())
}

fn generator_is_busy(results: &Results, cell: &Cell) -> bool {
    let of = |measure| results.compare(cell, measure).map_or(0.0, |both| both.kvnode.median);
    of(Measure::Rate) * of(Measure::Generator) / 1e6 > BUSY
}

/// Whether etcd is better, by more than what the shown digits hide.
fn loses(measure: Measure, both: &Comparison) -> bool {
    measure.advantage(both.ratio()) < 0.995
}

pub fn ratio(measure: Measure, both: &Comparison) -> String {
    let ratio = format!("{:.2}", both.ratio());
    if loses(measure, both) { format!("**{ratio}**") } else { ratio }
}

/// Every measure of every cell in which etcd is better, and why.
fn losses(results: &Results, explanations: &str) -> String {
    let mut list = String::new();
    for cell in CELLS {
        for measure in EVERYTHING {
            let Some(both) = results.compare(cell, measure).filter(|both| loses(measure, both)) else {
                continue;
            };
            let (what, unit) = measure.words();
            let [kvnode, etcd] = [both.kvnode, both.etcd].map(|spread| figure(spread.median));
            let chance = if both.overlaps() { " The runs of both overlap, so it may be chance." } else { "" };
            let why = explanation(explanations, cell, measure).unwrap_or("*Not explained yet.*");
            list += &format!("- **{cell}**, {what}: {kvnode}{unit}, etcd {etcd}{unit}.{chance} {why}\n");
        }
    }
    list
}

fn explanation<'a>(explanations: &'a str, cell: &Cell, measure: Measure) -> Option<&'a str> {
    let head = format!("{cell} | {} | ", measure.words().0);
    explanations.lines().find_map(|line| line.strip_prefix(&head))
}

/// A number with the three digits that count.
pub fn figure(value: f64) -> String {
    if value == 0.0 || !value.is_finite() {
        return value.to_string();
    }
    let magnitude = value.abs().log10().floor() as i32;
    if magnitude < 2 {
        return format!("{value:.*}", usize::try_from(2 - magnitude).unwrap_or_default());
    }
    let unit = 10_f64.powi(magnitude - 2);
    let digits = format!("{:.0}", (value / unit).round() * unit);
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::{Measures, Run, Server};

    /// A run of each server in the first cell.
    fn sample() -> Results {
        let run = |server, rate, p99| Run {
            cell: CELLS[0].to_string(),
            server,
            measures: Measures::from([
                (Measure::Rate, rate),
                (Measure::P99, p99),
                (Measure::Cpu, 100.0),
                (Measure::Generator, 30.0),
            ]),
        };
        let runs = vec![run(Server::Kvnode, 32_345.0, 2.0), run(Server::Etcd, 16_172.5, 1.0)];
        Results { runs, ..Results::default() }
    }

    #[test]
    fn losses_are_bold_and_explained() {
        let page = render(&sample(), "put, 1 client | p99 latency | Because.").unwrap();
        assert!(page.contains("| put, 1 client | 32,300/s † | 2.00 | **2.00** | 1.00 |  |  |"), "{page}");
        assert!(
            page.contains("\n- **put, 1 client**, p99 latency: 2.00 ms, etcd 1.00 ms. Because.\n"),
            "{page}"
        );
        assert!(page.contains("\n|  | p99 latency | 2.00 ms (2.00–2.00) | 1.00 ms (1.00–1.00) | **2.00** |"));
        assert!(render(&sample(), "").unwrap().contains("*Not explained yet.*"));
    }

    #[test]
    fn numbers_have_three_digits_that_count() {
        let numbers = [0.0, 0.01234, 1.0, 12.34, 123.4, 1234.0, 999_999.0, 12_345_678.0];
        let texts = ["0", "0.0123", "1.00", "12.3", "123", "1,230", "1,000,000", "12,300,000"];
        assert_eq!(numbers.map(figure), texts);
    }

    /// `make bench` writes all of these; an explanation that was added since wants the page to be written anew.
    #[test]
    fn the_page_shows_the_results_beside_it() {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../kvnode/docs");
        let read = |name: &str| fs::read_to_string(docs.join(name)).unwrap_or_default();
        if !docs.join(RESULTS).exists() {
            return assert_eq!(read(PAGE), "", "a page without results");
        }
        let results = Results::read(&read(RESULTS)).unwrap();
        if std::env::var_os("UPDATE_DOCS").is_some() {
            publish(&docs, &results).unwrap();
        }
        for (name, text) in files(&docs, &results).unwrap() {
            assert!(read(name) == text, "kvnode/docs/{name} is stale: UPDATE_DOCS=1 cargo test -p bench");
        }
    }

    #[test]
    fn explanations_are_of_cells_that_exist() {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../kvnode/docs");
        for line in fs::read_to_string(docs.join(EXPLANATIONS)).unwrap().lines() {
            let known =
                |cell: &Cell| EVERYTHING.iter().any(|measure| explanation(line, cell, *measure).is_some());
            assert!(CELLS.iter().any(known), "no cell and measure are called as in: {line}");
        }
    }
}
