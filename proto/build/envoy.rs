//! Selects the Envoy messages to generate: those listed in `envoy.messages` and their dependencies.
//! The full API has three times as many, and each adds compile time.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;

use prost::Message as _;
use prost_types::{DescriptorProto, FileDescriptorSet};

type Error = Box<dyn std::error::Error>;

/// Decompresses a descriptor set and reduces it to the types listed in `roots`, one per line, and
/// their dependencies.
pub(crate) fn pruned_descriptors(
    compressed: &[u8],
    roots: &str,
) -> Result<FileDescriptorSet, Error> {
    let mut bytes = Vec::new();
    flate2::read::ZlibDecoder::new(compressed).read_to_end(&mut bytes)?;
    let mut set = FileDescriptorSet::decode(bytes.as_slice())?;
    let needed = transitive_closure(&dependency_graph(&set), roots)?;
    for file in &mut set.file {
        let package = format!(".{}", file.package());
        let is_needed = |name: &str| needed.contains(&format!("{package}.{name}"));
        file.enum_type.retain(|item| is_needed(item.name()));
        file.service.retain(|item| is_needed(item.name()));
        retain_needed(&mut file.message_type, &package, &needed);
    }
    set.file.retain(|file| {
        !(file.message_type.is_empty() && file.enum_type.is_empty() && file.service.is_empty())
    });
    Ok(set)
}

/// Maps the full name of every message, enum and service to its direct dependencies.
fn dependency_graph(set: &FileDescriptorSet) -> BTreeMap<String, Vec<String>> {
    let mut graph = BTreeMap::new();
    for file in &set.file {
        let package = format!(".{}", file.package());
        for item in &file.enum_type {
            graph.insert(format!("{package}.{}", item.name()), Vec::new());
        }
        for item in &file.service {
            let types = item
                .method
                .iter()
                .flat_map(|method| [method.input_type(), method.output_type()]);
            graph.insert(
                format!("{package}.{}", item.name()),
                types.map(str::to_owned).collect(),
            );
        }
        for item in &file.message_type {
            add_message(item, &package, None, &mut graph);
        }
    }
    graph
}

fn add_message(
    item: &DescriptorProto,
    scope: &str,
    parent: Option<&str>,
    graph: &mut BTreeMap<String, Vec<String>>,
) {
    let name = format!("{scope}.{}", item.name());
    let types = item
        .field
        .iter()
        .map(|field| field.type_name())
        .filter(|name| !name.is_empty());
    // A nested type depends on its parent, because it is generated as part of it.
    let dependencies = types.chain(parent).map(str::to_owned).collect();
    for inner in &item.enum_type {
        graph.insert(format!("{name}.{}", inner.name()), vec![name.clone()]);
    }
    for inner in &item.nested_type {
        add_message(inner, &name, Some(&name), graph);
    }
    graph.insert(name, dependencies);
}

fn transitive_closure(
    graph: &BTreeMap<String, Vec<String>>,
    roots: &str,
) -> Result<BTreeSet<String>, Error> {
    let lines = roots.lines().map(str::trim);
    let names = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut pending: Vec<String> = names.map(|name| format!(".{name}")).collect();
    let mut needed = BTreeSet::new();
    while let Some(name) = pending.pop() {
        let Some(dependencies) = graph.get(&name) else {
            let name = name.trim_start_matches('.');
            return Err(format!("proto/envoy.messages: `{name}` not found in Envoy's API").into());
        };
        if needed.insert(name) {
            pending.extend(dependencies.iter().cloned());
        }
    }
    Ok(needed)
}

fn retain_needed(messages: &mut Vec<DescriptorProto>, scope: &str, needed: &BTreeSet<String>) {
    messages.retain(|item| needed.contains(&format!("{scope}.{}", item.name())));
    for item in messages {
        let name = format!("{scope}.{}", item.name());
        item.enum_type
            .retain(|inner| needed.contains(&format!("{name}.{}", inner.name())));
        retain_needed(&mut item.nested_type, &name, needed);
    }
}
