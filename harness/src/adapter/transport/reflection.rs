//! Asks a gRPC server for the types of its services (`grpc/reflection/v1/reflection.proto`).

use super::channel::Channel;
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
            if reply.status != UNIMPLEMENTED {
                return Ok(Answer::decode(reply.message()?)?);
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
            files.insert(file.name().to_owned(), file);
        }
    }
    let mut pool = DescriptorPool::new();
    pool.add_file_descriptor_protos(files.into_values())?;
    Ok(pool)
}
