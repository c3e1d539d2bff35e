//! `rashomon images`: lists or clears the cache of exported images.

use rashomon_live::program::image::cache;
use rashomon_results::terminal::{Align, Table};

use crate::args::ImagesArguments;
use crate::exit::{Exit, fail};
use crate::terminal;

pub(crate) fn run(arguments: &ImagesArguments) -> Exit {
    let folder = cache::folder();
    if arguments.clear
        && let Err(error) = cache::clear()
    {
        return fail(Exit::Harness, &error);
    }
    let images = cache::list();
    if images.is_empty() {
        outln!("{} has no images", folder.display());
        return Exit::Valid;
    }
    let mut table = Table::new(&[("image", Align::Left), ("id", Align::Left), ("size", Align::Right)]);
    for image in images {
        let id = format!("{:.12}", image.id.trim_start_matches("sha256:"));
        table.row(vec![image.name, id, format!("{} MB", image.bytes.div_ceil(1_000_000))]);
    }
    let state = if arguments.clear { "running tests still use these images in" } else { "in" };
    outln!("{state} {}:\n{}", folder.display(), table.render(terminal::width()));
    Exit::Valid
}
