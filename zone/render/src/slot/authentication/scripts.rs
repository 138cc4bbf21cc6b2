//! The Lua filters that do what Envoy's own cannot (decision 053). None of them admits a request.

use torii_ir::edge::{AuthenticationMethod, HiddenCredential, ID_TOKEN_HEADER, KeyLocation, Login};
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::extensions::filters::http::lua::v3::Lua;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{BoolValue, ListValue, Struct, Value};

use super::{CLAIMS_NAMESPACE, CREDENTIAL_HEADER, METHOD_HEADER};
use crate::wire;

/// Field number of `Lua.shared_vm_id`, which is newer than the published descriptors.
const SHARED_VM_FIELD: u32 = 9;
/// A Lua pattern for the [`Login::cookie_prefix`] of any login.
const LOGIN_COOKIE: &str = "^torii%-%x%x%x%x%x%x%x%x%-";

/// Returns the filter that goes before the verification of a login's ID token.
pub(super) fn session(login: &Login) -> TypedExtensionConfig {
    let constants = format!("local CLAIMS, ID_TOKEN = '{CLAIMS_NAMESPACE}', '{ID_TOKEN_HEADER}'");
    let context = object(vec![("prefix", text(&login.cookie_prefix))]);
    filter(&constants, include_str!("session.lua"), context)
}

/// Returns the filter that selects the first of `methods` whose credential is present, or else `default`.
/// It empties the other places of the methods, and those in `locations`.
pub(super) fn select(
    methods: &[AuthenticationMethod],
    default: Option<&AuthenticationMethod>,
    locations: &[KeyLocation],
) -> TypedExtensionConfig {
    let mut values = Vec::new();
    let mut unread = locations.to_vec();
    for method in methods {
        for location in method.locations() {
            unread.retain(|other| *other != location);
            values.push(place(&location, Some(method)));
        }
    }
    values.extend(unread.iter().map(|location| place(location, None)));
    let context = object(vec![
        (
            "default",
            text(default.map_or("none", AuthenticationMethod::name)),
        ),
        ("places", Kind::ListValue(ListValue { values })),
    ]);
    let constants = format!("local METHOD, CREDENTIAL = '{METHOD_HEADER}', '{CREDENTIAL_HEADER}'");
    filter(&constants, include_str!("select.lua"), context)
}

/// Returns the filter that removes the cookies of logins and `credentials`.
pub(super) fn hide(credentials: &[HiddenCredential]) -> TypedExtensionConfig {
    let [mut headers, mut parameters, mut cookies] = [const { Vec::new() }; 3];
    for credential in credentials {
        let HiddenCredential::At(location, scheme) = credential else {
            continue;
        };
        let (list, name) = match location {
            KeyLocation::Header(name) => (&mut headers, name),
            KeyLocation::Query(name) => (&mut parameters, name),
            KeyLocation::Cookie(name) => (&mut cookies, name),
        };
        let fields = vec![("name", text(name)), ("scheme", text(scheme))];
        list.push(Value {
            kind: Some(Kind::StructValue(object(fields))),
        });
    }
    let list = |values| Kind::ListValue(ListValue { values });
    let context = object(vec![
        ("headers", list(headers)),
        ("parameters", list(parameters)),
        ("cookies", list(cookies)),
    ]);
    filter("", include_str!("hide.lua"), context)
}

fn place(location: &KeyLocation, method: Option<&AuthenticationMethod>) -> Value {
    let (kind, name) = match location {
        KeyLocation::Header(name) => ("header", name),
        KeyLocation::Query(name) => ("query", name),
        KeyLocation::Cookie(name) => ("cookie", name),
    };
    let mut fields = vec![("kind", text(kind)), ("name", text(name))];
    if let Some(method) = method {
        fields.extend([
            ("method", text(method.name())),
            ("scheme", text(method.scheme(location))),
            (
                "is_forwarded",
                Kind::BoolValue(method.forwards_credential()),
            ),
        ]);
    }
    Value {
        kind: Some(Kind::StructValue(object(fields))),
    }
}

fn text(value: &str) -> Kind {
    Kind::StringValue(value.to_owned())
}

fn object(fields: Vec<(&str, Kind)>) -> Struct {
    let mut object = Struct::default();
    for (name, kind) in fields {
        object
            .fields
            .insert(name.to_owned(), Value { kind: Some(kind) });
    }
    object
}

/// A policy's values are only in `context`, so they are never code, and all routes share one VM.
fn filter(constants: &str, script: &str, context: Struct) -> TypedExtensionConfig {
    let mut source = format!("{constants} local LOGIN_COOKIE = '{LOGIN_COOKIE}'");
    for line in script.lines().map(str::trim) {
        if !line.is_empty() && !line.starts_with("--") {
            source.push(' ');
            source.push_str(line);
        }
    }
    let mut config = wire::any(&Lua {
        default_source_code: wire::inline(&source),
        filter_context: Some(context),
        // The changed request could match another route, whose policies have not run.
        clear_route_cache: Some(BoolValue { value: false }),
        ..Lua::default()
    });
    wire::append(&mut config.value, SHARED_VM_FIELD, b"torii");
    TypedExtensionConfig {
        name: "script".to_owned(),
        typed_config: Some(config),
    }
}
