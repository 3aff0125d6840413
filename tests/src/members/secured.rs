//! A group with TLS and users, made by the commands that an operator has.

use std::path::PathBuf;

use client::proto::{self as v1, node_service_client::NodeServiceClient};
use client::{Credentials, Endpoints, KeyPairFiles, Operator, Options};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::transport::Endpoint;
use tonic::{Code, Status};
use tower::ServiceExt;

use super::Group;
use crate::processes::wait_for;

/// The flags with which a command has the rights of a member.
pub const AS_MEMBER: &str = "--cert-file certs/member.pem --key-file certs/member.key";

impl Group {
    /// Founds a group without `insecure`; its commands run as the user `root`. The members read
    /// `quorate.toml`, which is empty.
    pub fn secured(members: &[u8], prepare: impl Fn(&mut super::Member)) -> Self {
        let mut group = Self::default();
        members.iter().for_each(|_| prepare(group.add(None)));
        group.must("cert init");
        group.renew("");
        for number in members {
            group.give_certificate(*number);
            group.member(*number).flags.retain(|flag| flag != "--insecure");
        }
        group.start(members);
        group.environment.push(("QUORATE_CA_FILE", "certs/ca.pem"));
        group.must(&format!("member bootstrap {} {AS_MEMBER}", group.listed(members)));
        group.must(&format!("user add root --role administer --token-out root {AS_MEMBER}"));
        group.environment.push(("QUORATE_TOKEN_FILE", "root"));
        group.agreed();
        for member in &group.members {
            let is_open = || std::net::TcpStream::connect(&member.addresses.etcd).is_ok();
            wait_for("the port for etcd's clients", is_open);
        }
        group
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Issues the certificate of all members.
    pub fn renew(&self, flags: &str) {
        let hosts = self.members.iter().filter_map(|one| one.addresses.client.split(':').next());
        self.must(&format!("cert member --host {} {flags}", hosts.collect::<Vec<_>>().join(",")));
    }

    /// From its next start on.
    pub fn give_certificate(&mut self, number: u8) {
        std::fs::write(self.file("quorate.toml"), "").unwrap();
        let files = [
            ("tls-ca", "certs/ca.pem"),
            ("tls-cert", "certs/member.pem"),
            ("tls-key", "certs/member.key"),
            ("config", "quorate.toml"),
        ];
        let flags = files.map(|(flag, file)| format!("--{flag}={}", self.file(file).display()));
        let operator = self.operator(self.certificate("certs/member"));
        let member = self.member(number);
        member.flags.extend(flags);
        member.operator = operator.pinned(&member.addresses.client).unwrap();
    }

    /// TLS and nothing else.
    pub fn anonymous(&self) -> Credentials {
        Credentials::tls(&self.file("certs/ca.pem"), None).unwrap()
    }

    pub fn token(&self, file: &str) -> Credentials {
        self.anonymous().with_token_file(&self.file(file)).unwrap()
    }

    pub fn certificate(&self, name: &str) -> Credentials {
        let [cert, key] = ["pem", "key"].map(|kind| self.file(&format!("{name}.{kind}")));
        Credentials::tls(&self.file("certs/ca.pem"), Some(KeyPairFiles { cert, key })).unwrap()
    }

    /// Adds a user, whose token is in the file of its name.
    pub fn user(&self, name: &str, role: &str) -> Credentials {
        self.must(&format!("user add {name} --role {role} --token-out {name}"));
        self.token(name)
    }

    pub fn operator(&self, credentials: Credentials) -> Operator {
        let endpoints: Endpoints = self.coordinators().parse().unwrap();
        Operator::connect(&endpoints.with_credentials(credentials), Options::default())
    }

    pub fn channel(&self, address: &str, credentials: &Credentials) -> client::AuthorizedChannel {
        let _inside = self.runtime.enter();
        credentials.channel(&Endpoint::from_shared(format!("http://{address}")).unwrap()).unwrap()
    }

    /// Makes any gRPC call with an empty message. Gives the status that it begins with, and its
    /// answer, which keeps a stream open; none where the connection failed.
    pub fn call(
        &self,
        channel: &client::AuthorizedChannel,
        path: &str,
    ) -> Option<(Status, Response<Body>)> {
        let request = Request::post(path).header("content-type", "application/grpc");
        let request = request.body(Body::new("\0".repeat(5))).unwrap();
        let answer = self.runtime.block_on(channel.clone().oneshot(request)).ok()?;
        let status = Status::from_header_map(answer.headers());
        Some((status.unwrap_or_else(|| Status::new(Code::Ok, "")), answer.map(Body::new)))
    }

    /// Registers a data worker at the first member. Its stream is open until the result is dropped.
    pub fn register(
        &self,
        credentials: &Credentials,
        name: &str,
        address: &str,
    ) -> Result<(mpsc::Sender<v1::SessionRequest>, tonic::Streaming<v1::SessionResponse>), Status>
    {
        let register = v1::Register {
            name: name.into(),
            address: address.into(),
            role: v1::Role::Data.into(),
            incarnation: "first".into(),
            ..Default::default()
        };
        let body = Some(v1::session_request::Body::Register(register));
        let (say, said) = mpsc::channel(1);
        say.try_send(v1::SessionRequest { seq: 1, body }).unwrap();
        let said = ReceiverStream::new(said);
        let channel = self.channel(&self.members[0].addresses.client, credentials);
        self.runtime.block_on(async {
            let mut heard = NodeServiceClient::new(channel).session(said).await?.into_inner();
            heard.message().await.map(|_| (say, heard))
        })
    }

    /// The code and the text of a page of a member.
    pub fn get(&self, member: u8, path: &str, credentials: &Credentials) -> (u16, String) {
        let address = &self.members[usize::from(member) - 1].addresses.http;
        let token = credentials.authorization();
        let token = token.map(|value| format!("Authorization: {}\r\n", value.to_str().unwrap()));
        let request = format!("GET {path} HTTP/1.0\r\n{}\r\n", token.unwrap_or_default());
        let mut page = String::new();
        self.runtime.block_on(async {
            let socket = tokio::net::TcpStream::connect(address).await.unwrap();
            let mut stream = match credentials.connector() {
                Some(connector) => connector.handshake(address, socket).await.unwrap(),
                None => net::Stream::Left(socket),
            };
            stream.write_all(request.as_bytes()).await.unwrap();
            stream.read_to_string(&mut page).await.unwrap();
        });
        (page.split(' ').nth(1).unwrap().parse().unwrap(), page)
    }

    /// Waits until the audit of this actor has this text.
    pub fn wait_in_audit(&self, actor: &str, text: &str) {
        wait_for(&format!("{text} of {actor} in the audit"), || {
            let audit = self.run(&format!("events --audit --actor {actor}"));
            String::from_utf8_lossy(&audit.stdout).contains(text)
        });
    }

    /// Replaces `quorate.toml`, and waits until the first member has judged it.
    pub fn reconfigure(&self, text: &str) {
        let member = &self.members[0];
        let reloads = || member.log().matches("the configuration ").count();
        let before = reloads();
        std::fs::write(self.file("quorate.toml"), text).unwrap();
        member.signal(rustix::process::Signal::HUP);
        wait_for("the configuration to be read", || reloads() > before);
    }
}
