//! Generates a `codec::Layout` for each message that a peer can send. The sizes come from the
//! compiler, so a new field needs no further change.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};

use heck::{ToSnakeCase as _, ToUpperCamelCase as _};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet};

/// Returns the variant of `codec::Limit` for the message with this full name.
fn limit(name: &str) -> &'static str {
    match name {
        ".torii.status.v1.NodeStatus" | ".torii.traffic.v1.ReceivedTraffic" => "Relayed",
        ".envoy.service.discovery.v3.DeltaDiscoveryResponse"
        | ".torii.traffic.v1.ProxyTrafficReport" => "Report",
        ".envoy.service.load_stats.v3.LoadStatsRequest"
        | ".torii.status.v1.ZoneReport"
        | ".torii.traffic.v1.ZoneTrafficReport" => "Nested",
        _ if name.starts_with(".kuma.") => "Nested",
        _ => "Standard",
    }
}

/// Returns the code for the messages of the services in `set`, for Kuma's resources, and for all
/// that they contain. The module that includes it must import `codec` and the top-level packages.
pub(crate) fn generate(set: &FileDescriptorSet) -> Result<String, fmt::Error> {
    let mut messages = Messages::default();
    let mut roots = Vec::new();
    for file in &set.file {
        let scope = format!(".{}", file.package());
        let module = format!("r#{}", file.package().replace('.', "::r#"));
        messages.add(&file.message_type, &scope, &module);
        for method in file.service.iter().flat_map(|service| &service.method) {
            roots.extend([method.input_type(), method.output_type()]);
        }
    }
    let names = messages.0.keys().map(String::as_str);
    roots.extend(names.filter(|name| name.starts_with(".kuma.")));

    let mut code = String::new();
    let mut all = String::new();
    for name in messages.reachable(roots, |_| true) {
        let message = &messages.0[name];
        let layout = &message.layout;
        writeln!(code, "static {layout}: codec::Layout = codec::Layout {{")?;
        writeln!(code, "name: {:?},", name.trim_start_matches('.'))?;
        writeln!(code, "limit: codec::Limit::{}, fields: &[", limit(name))?;
        for field in &message.descriptor.field {
            writeln!(code, "{},", messages.field(name, field))?;
        }
        writeln!(code, "] }};")?;
        // Map entries have no Rust type, and well-known types can be those of another crate.
        if !message.is_map_entry() && !name.starts_with(".google.") {
            writeln!(code, "impl codec::HasLayout for {} {{", message.rust_type)?;
            writeln!(
                code,
                "fn layout() -> &'static codec::Layout {{ &{layout} }} }}"
            )?;
            write!(all, "&{layout}, ")?;
        }
    }
    writeln!(code, "#[allow(dead_code)]")?;
    writeln!(code, "pub(crate) static ALL: &[&codec::Layout] = &[{all}];")?;
    Ok(code)
}

struct Message {
    descriptor: DescriptorProto,
    rust_type: String,
    /// Name of the static that holds the layout.
    layout: String,
}

impl Message {
    fn is_map_entry(&self) -> bool {
        let options = self.descriptor.options.as_ref();
        options.is_some_and(|options| options.map_entry())
    }
}

/// Messages by full name, with a leading dot.
#[derive(Default)]
struct Messages(BTreeMap<String, Message>);

impl Messages {
    fn add(&mut self, descriptors: &[DescriptorProto], scope: &str, module: &str) {
        for descriptor in descriptors {
            let name = descriptor.name();
            let full_name = format!("{scope}.{name}");
            let inner_module = format!("{module}::r#{}", name.to_snake_case());
            self.add(&descriptor.nested_type, &full_name, &inner_module);
            let message = Message {
                descriptor: descriptor.clone(),
                rust_type: format!("{module}::{}", name.to_upper_camel_case()),
                layout: format!("LAYOUT_{}", self.0.len()),
            };
            self.0.insert(full_name, message);
        }
    }

    /// Returns `pending`, and the messages that they contain in the fields that `follow` selects.
    fn reachable<'a>(
        &'a self,
        mut pending: Vec<&'a str>,
        follow: fn(&FieldDescriptorProto) -> bool,
    ) -> BTreeSet<&'a str> {
        let mut found = BTreeSet::new();
        while let Some(name) = pending.pop() {
            if !found.insert(name) {
                continue;
            }
            for field in &self.0[name].descriptor.field {
                if field.r#type() == Type::Message && follow(field) {
                    pending.push(field.type_name());
                }
            }
        }
        found
    }

    fn field(&self, parent: &str, field: &FieldDescriptorProto) -> String {
        let value = match field.r#type() {
            Type::Message => format!("Message(&{})", self.0[field.type_name()].layout),
            Type::String | Type::Bytes => "Bytes".to_owned(),
            Type::Float | Type::Fixed32 | Type::Sfixed32 => "Fixed(4)".to_owned(),
            Type::Double | Type::Fixed64 | Type::Sfixed64 => "Fixed(8)".to_owned(),
            _ => "Varint".to_owned(),
        };
        format!(
            "codec::Field {{ number: {}, value: codec::Value::{value}, storage: codec::Storage::{} }}",
            field.number(),
            self.storage(parent, field)
        )
    }

    fn storage(&self, parent: &str, field: &FieldDescriptorProto) -> String {
        let message = self.0.get(field.type_name());
        if let Some(entry) = message.filter(|message| message.is_map_entry()) {
            let parts = &entry.descriptor.field;
            return format!("Map({} + {})", self.size(&parts[0]), self.size(&parts[1]));
        }
        if !is_singular(field) {
            return format!("List({})", self.size(field));
        }
        // prost boxes a field through which a message contains itself.
        if message.is_some()
            && self
                .reachable(vec![field.type_name()], is_singular)
                .contains(parent)
        {
            return format!("Boxed({})", self.size(field));
        }
        "Inline".to_owned()
    }

    /// Returns an expression for the size of one value. Numbers count with the largest size.
    fn size(&self, field: &FieldDescriptorProto) -> String {
        let rust_type = match field.r#type() {
            Type::Message => self.0[field.type_name()].rust_type.as_str(),
            Type::String | Type::Bytes => "String",
            _ => "u64",
        };
        format!("size_of::<{rust_type}>()")
    }
}

fn is_singular(field: &FieldDescriptorProto) -> bool {
    field.label() != Label::Repeated
}
