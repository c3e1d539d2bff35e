//! Two nodes of foca that consider each other down answer each other without end. See `bug-report-foca.md`.

use std::error::Error;
use std::net::SocketAddr;

use foca::{AccumulatingRuntime, Codec, Config, Foca, Header, Member, PostcardCodec, State};
use rand::SeedableRng;
use rand::rngs::SmallRng;

const SHOWN_MESSAGES: usize = 4;
const MAX_MESSAGES: usize = 10_000;

fn main() -> Result<(), Box<dyn Error>> {
    let ids: [SocketAddr; 2] = ["127.0.0.1:1".parse()?, "127.0.0.1:2".parse()?];
    let config = Config::new_lan(2.try_into()?);
    let mut nodes = ids.map(|id| Foca::new(id, config.clone(), SmallRng::seed_from_u64(0), PostcardCodec));
    let mut runtime = AccumulatingRuntime::new();

    // A long partition leaves this state.
    for (node, other) in nodes.iter_mut().zip([ids[1], ids[0]]) {
        node.apply_many([Member::new(other, 0, State::Down)].into_iter(), false, &mut runtime)?;
    }

    nodes[0].announce(ids[1], &mut runtime)?;
    for count in 0..MAX_MESSAGES {
        let Some((to, data)) = runtime.to_send() else {
            println!("the exchange has ended after {count} messages");
            return Ok(());
        };
        if count < SHOWN_MESSAGES {
            let header: Header<SocketAddr> = PostcardCodec.decode_header(&data[..])?;
            println!("{} -> {to}: {:?}", header.src, header.message);
        }
        nodes[usize::from(to == ids[1])].handle_data(&data, &mut runtime)?;
    }
    println!("the exchange has not ended after {MAX_MESSAGES} messages");
    Ok(())
}
