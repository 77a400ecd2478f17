//! Asks a gRPC server for the types of its services (`grpc/reflection/v1/reflection.proto`).

use super::channel::Channel;
use crate::adapter::response::excerpt;
use crate::clock::Deadline;
use crate::system::Failure;
use http::HeaderMap;
use prost::Message;
use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::FileDescriptorProto;
use std::collections::BTreeMap;
use std::error::Error;

/// Older servers have only the second.
const VERSIONS: [&str; 2] = ["v1", "v1alpha"];

/// The status of a service that a server does not have.
const UNIMPLEMENTED: usize = 12;

/// Limit of the files of a server.
const FILES_MAX: usize = 1_000;

#[derive(Message)]
struct Question {
    #[prost(string, optional, tag = "3")]
    file: Option<String>,
    #[prost(string, optional, tag = "4")]
    symbol: Option<String>,
    #[prost(string, optional, tag = "7")]
    services: Option<String>,
}

#[derive(Message)]
struct Answer {
    #[prost(message, required, tag = "4")]
    files: Files,
    #[prost(message, required, tag = "6")]
    services: Services,
}

#[derive(Message)]
struct Files {
    #[prost(message, repeated, tag = "1")]
    all: Vec<FileDescriptorProto>,
}

#[derive(Message)]
struct Services {
    #[prost(message, repeated, tag = "1")]
    all: Vec<Service>,
}

#[derive(Message)]
struct Service {
    #[prost(string, tag = "1")]
    name: String,
}

pub(super) fn types(
    channel: &mut Channel,
    headers: &HeaderMap,
    deadline: Deadline,
) -> Result<DescriptorPool, Box<dyn Error>> {
    let mut ask = |question: &Question| -> Result<Answer, Box<dyn Error>> {
        for version in VERSIONS {
            let path = format!("/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
            let reply = channel.call(&path, headers.clone(), &question.encode_to_vec(), deadline);
            let reply = reply.map_err(|(Failure::NotDone(why) | Failure::Unknown(why))| why)?;
            if reply.status == 0 {
                return Ok(Answer::decode(&*reply.message()?)?);
            } else if reply.status != UNIMPLEMENTED {
                let (code, error) = (reply.code(), excerpt(&reply.error()));
                return Err(format!("reflection fails with gRPC {code}: {error}").into());
            }
        }
        Err("the server has no reflection; add `proto` with its .proto file to the adapter".into())
    };
    let services = ask(&Question { services: Some("*".into()), ..Question::default() })?.services;
    let own = services.all.into_iter().filter(|it| !it.name.starts_with("grpc.reflection."));
    let mut open: Vec<_> =
        own.map(|it| Question { symbol: Some(it.name), ..Question::default() }).collect();
    let mut files = BTreeMap::new();
    while let Some(question) = open.pop().filter(|_| files.len() < FILES_MAX) {
        if question.file.as_ref().is_some_and(|name| files.contains_key(name)) {
            continue;
        }
        for file in ask(&question)?.files.all {
            let imported = file.dependency.iter().cloned();
            open.extend(imported.map(|it| Question { file: Some(it), ..Question::default() }));
            files.insert(file.name().to_owned(), with_known_syntax(file)?);
        }
    }
    let mut pool = DescriptorPool::new();
    pool.add_file_descriptor_protos(files.into_values())?;
    Ok(pool)
}

/// The library panics at any syntax but proto2 and proto3. An edition is read as proto3, as it is
/// in the files of `proto`.
fn with_known_syntax(file: FileDescriptorProto) -> Result<FileDescriptorProto, String> {
    let syntax = match file.syntax() {
        "" | "proto2" => "proto2",
        "proto3" | "editions" => "proto3",
        other => {
            let [name, other] = [file.name(), other].map(excerpt);
            return Err(format!("{name} has the unknown syntax `{other}`; use `proto` instead"));
        }
    };
    Ok(FileDescriptorProto { syntax: Some(syntax.into()), ..file })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    async fn deny(listener: tokio::net::TcpListener) -> Result<(), Box<dyn Error>> {
        let mut connection = h2::server::handshake(listener.accept().await?.0).await?;
        // A request that is dropped resets its stream.
        let mut requests = Vec::new();
        while let Some((request, mut respond)) = connection.accept().await.transpose()? {
            let head = http::Response::builder().header("grpc-status", "16");
            respond.send_response(head.header("grpc-message", "no%20token").body(())?, true)?;
            requests.push(request);
        }
        Ok(())
    }

    #[test]
    fn a_denial_is_reported_with_its_status() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
        let listener = listener.expect("a port");
        let at = listener.local_addr().expect("bound");
        std::thread::spawn(move || drop(runtime.block_on(deny(listener))));
        let deadline = Deadline::after(Duration::from_secs(50));
        let mut channel = Channel::connect(at, None, deadline).expect("a connection");
        let error = types(&mut channel, &HeaderMap::new(), deadline).expect_err("it is denied");
        assert_eq!(error.to_string(), "reflection fails with gRPC UNAUTHENTICATED: no token");
    }

    #[test]
    fn no_syntax_makes_the_library_panic() {
        for (syntax, is_known) in [("", true), ("editions", true), ("proto4", false)] {
            let file = FileDescriptorProto { syntax: Some(syntax.into()), ..Default::default() };
            let add = |file| DescriptorPool::new().add_file_descriptor_proto(file).is_ok();
            assert_eq!(with_known_syntax(file).is_ok_and(add), is_known, "{syntax}");
        }
    }
}
