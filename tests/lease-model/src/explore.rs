//! Breadth-first search of the state space. Finds the shortest trace to a violation, or proves that there is
//! none and that the work can finish from every state.

use std::hash::BuildHasher as _;

use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::{
    design::Design,
    protocol::Event,
    state::{Property, State},
};

/// The result of the search.
#[derive(Debug)]
pub(crate) struct Found {
    /// States seen.
    pub(crate) states: usize,
    /// The first broken property and the way to it.
    pub(crate) broken: Option<(Property, Vec<(Event, State)>)>,
    /// A way into a state from which the work cannot be finished.
    pub(crate) stuck: Option<Vec<(Event, State)>>,
}

#[derive(Default)]
struct Graph {
    states: Vec<State>,
    from: Vec<(u32, Event)>,
    /// The position of each state, by its hash. Memory accesses dominate the search, and a table of whole
    /// states is four times as large.
    positions: FxHashMap<u64, u32>,
    /// The edges as (from, to), in search order.
    edges: Vec<(u32, u32)>,
}

impl Graph {
    /// Returns the position of a state, adding it if it is new.
    fn position(&mut self, state: State, from: (u32, Event)) -> u32 {
        let mut key = FxBuildHasher.hash_one(state);
        loop {
            let position = *self.positions.entry(key).or_insert_with(|| {
                self.states.push(state);
                self.from.push(from);
                u32::try_from(self.states.len() - 1).unwrap()
            });
            if self.states[position as usize] == state {
                return position;
            }
            key = key.wrapping_add(1);
        }
    }
}

/// More states than this is a mistake in the model.
const STATES_MAX: usize = 6_000_000;

/// Explores a design until the first state that breaks `property` (any property if `None`).
pub(crate) fn explore(design: &Design, property: Option<Property>) -> Found {
    let mut graph = Graph::default();
    graph.position(State::first(design), (0, Event::Tick));
    let mut at = 0;
    while at < graph.states.len() {
        let state = graph.states[at];
        let here = u32::try_from(at).unwrap();
        if let Some(broken) = state
            .broken(design)
            .into_iter()
            .find(|broken| property.is_none_or(|property| property == *broken))
        {
            return Found {
                states: graph.states.len(),
                broken: Some((broken, way(&graph, here))),
                stuck: None,
            };
        }
        for (event, next) in state.next(design).into_iter().filter(|(_, next)| *next != state) {
            let there = graph.position(next, (here, event));
            graph.edges.push((here, there));
        }
        assert!(graph.states.len() < STATES_MAX, "the state space is unbounded");
        at += 1;
    }
    let stuck = stuck(design, &graph);
    Found { states: graph.states.len(), broken: None, stuck }
}

fn way(graph: &Graph, mut at: u32) -> Vec<(Event, State)> {
    let mut way = Vec::new();
    while at != 0 {
        let (from, event) = graph.from[at as usize];
        way.push((event, graph.states[at as usize]));
        at = from;
    }
    way.reverse();
    way
}

/// Marks the states that can reach a finished one and returns a trace to one that cannot. Most edges point
/// forward, so a few backward passes suffice.
fn stuck(design: &Design, graph: &Graph) -> Option<Vec<(Event, State)>> {
    let mut can: Vec<bool> = graph.states.iter().map(|state| state.finished(design)).collect();
    let mut changed = true;
    while std::mem::take(&mut changed) {
        for &(here, there) in graph.edges.iter().rev() {
            if !can[here as usize] && can[there as usize] {
                can[here as usize] = true;
                changed = true;
            }
        }
    }
    let at = can.iter().position(|can| !can)?;
    Some(way(graph, u32::try_from(at).unwrap()))
}

/// Formats a trace, one event per line.
pub(crate) fn tell(way: &[(Event, State)]) -> String {
    let mut text = String::new();
    for (event, state) in way {
        let calls: Vec<_> =
            state.calls.iter().flatten().map(|call| format!("e{}:job{}", call.epoch, call.job)).collect();
        text += &format!(
            "  {:<22} owner {} epoch {} done {} | leases {}/{} | objects {:?} | in flight {}\n",
            format!("{event:?}"),
            state.owner,
            state.epoch,
            state.done,
            state.members[0].lease,
            state.members[1].lease,
            state.objects,
            calls.join(" "),
        );
    }
    text
}
