//! `rashomon docs`: prints the pages of the book, to which help texts and messages refer.

use std::path::Path;

use clap::Args;
use rashomon_results::troubleshooting;

use crate::exit::{Exit, fail};

/// The path without its extension, the title and the text of each page.
const PAGES: &[(&str, &str, &str)] = include!(concat!(env!("OUT_DIR"), "/pages.rs"));

/// Print a page of the documentation, or list all pages.
#[derive(Debug, Args)]
pub(crate) struct DocsArguments {
    /// A name such as `plans` or `guide/compose`, an entry of `troubleshooting`, or the target of a link.
    page: Option<String>,
}

pub(crate) fn run(arguments: &DocsArguments) -> Exit {
    let Some(link) = &arguments.page else {
        for (path, title, _) in PAGES {
            outln!("{path:30} {title}");
        }
        return Exit::Valid;
    };
    let file = link.split('#').next().unwrap_or_default();
    let name = file.trim_start_matches("../").trim_start_matches("docs/").trim_end_matches(".md");
    let Some(text) = page(name).or_else(|| entry(name)) else {
        return fail(Exit::Usage, &format!("unknown page `{link}`; `rashomon docs` lists all pages"));
    };
    out!("{text}");
    Exit::Valid
}

fn page(name: &str) -> Option<&'static str> {
    PAGES.iter().find(|(path, ..)| Path::new(path).ends_with(name)).map(|(.., text)| *text)
}

/// The section of the page "Troubleshooting" whose heading has this anchor.
fn entry(name: &str) -> Option<&'static str> {
    let page = page(troubleshooting::PAGE)?;
    page.match_indices("\n### ").find_map(|(start, _)| {
        let rest = &page[start + 1..];
        let heading = rest.lines().next()?.trim_start_matches("### ");
        let anchor = heading.to_lowercase().replace('`', "").replace(' ', "-");
        (anchor == name).then(|| &rest[..rest.find("\n#").unwrap_or(rest.len())])
    })
}
