//! `user`: who may call the group, and in which role.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use client::Operator;
use client::proto::put_user_request::Credential;
use client::proto::{
    GetSettingsRequest, ListUsersRequest, LogInRequest, PutUserRequest, RemoveUserRequest, UserRole,
};
use console::{Code, Failure, Global, Output, columns, connect, render};
use serde::Serialize;
use serde_json::json;

use crate::operator::show_receipt;
use crate::shape::Receipt;

/// A password with fewer characters gets a warning.
const PASSWORD_ADVISED: usize = 12;
const PASSWORD_FILE_BYTES_MAX: u64 = 1 << 16;

/// Commands about users.
#[derive(Debug, Subcommand)]
pub(crate) enum User {
    /// Add a user. Without other flags it gets a token, which is printed this once.
    Add {
        /// Letters, digits and ._@-; with --certificate, its common name.
        name: String,
        /// What the user may do; each role includes those before it.
        #[arg(long, value_enum, ignore_case = true)]
        role: Role,
        #[command(flatten)]
        proof: Proof,
    },
    /// Change the role of a user, or replace its credential: the old one stops working at once.
    Update {
        /// Name of the user.
        name: String,
        /// The new role.
        #[arg(long, value_enum, ignore_case = true, required_unless_present = "Proof")]
        role: Option<Role>,
        #[command(flatten)]
        proof: Proof,
        /// Do not ask before the last administrator loses that role.
        #[arg(long)]
        yes: bool,
    },
    /// Remove a user, which revokes its credential and ends its streams.
    #[command(visible_alias = "revoke")]
    Remove {
        /// Name of the user.
        name: String,
        /// Do not ask before the last administrator loses that role.
        #[arg(long)]
        yes: bool,
    },
    /// Get the token of a user who has a password, such as etcd's root.
    Login {
        /// Name of the user.
        name: String,
        /// The file with its password.
        #[arg(long, value_name = "FILE")]
        password_file: PathBuf,
        /// Write the token to this new file, which only you can read, instead of printing it.
        #[arg(long, value_name = "FILE")]
        token_out: Option<PathBuf>,
    },
    /// List all users.
    List,
    /// Show whom the group takes you for.
    Whoami,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Role {
    /// Only the keys that its etcd roles grant.
    Keys,
    /// Scrape metrics and use probes, but see no key or value.
    Metrics,
    /// See collections and their shard leaders, and load on demand, but see no key or value.
    Route,
    /// See everything but the list of users and backups.
    Read,
    /// Hold sessions, commit positions, write etcd's keys.
    Worker,
    /// Load, move, drain and back up.
    Operate,
    /// Change members, settings and users.
    Administer,
}

#[derive(Debug, Args)]
#[group(multiple = false)]
pub(crate) struct Proof {
    /// Make a token and print it.
    #[arg(long)]
    new_token: bool,
    /// Make a token and write it to this new file, which only you can read.
    #[arg(long, value_name = "FILE")]
    token_out: Option<PathBuf>,
    /// Take the password in this file, for etcd clients.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Know the user by a certificate that has its name.
    #[arg(long)]
    certificate: bool,
}

#[derive(Serialize)]
struct Put {
    #[serde(flatten)]
    receipt: Receipt,
    token: Option<String>,
}

pub(crate) async fn run(command: User, global: &Global, output: &Output) -> Result<(), Failure> {
    let operator = connect(global)?;
    match command {
        User::Add { name, role, proof } => {
            let request = PutUserRequest { is_new: true, ..request(&name, Some(role)) };
            put(request, proof, &operator, output).await
        }
        User::Update { name, role, proof, yes } => {
            if !yes && !matches!(role, None | Some(Role::Administer)) {
                confirm_if_last(&name, &operator, output).await?;
            }
            put(request(&name, role), proof, &operator, output).await
        }
        User::Remove { name, yes } => {
            if !yes {
                confirm_if_last(&name, &operator, output).await?;
            }
            let request = RemoveUserRequest { write: None, name: name.trim().to_owned() };
            show_receipt(output, operator.remove_user(request).await?.receipt)
        }
        User::Login { name, password_file, token_out } => {
            let token = log_in(name.trim(), &password_file, &operator, global).await?;
            let Some(path) = token_out else {
                return output.show(&json!({ "token": token }), |_| token.clone());
            };
            save(&path, &token)?;
            output
                .show(&json!({ "token": null }), |_| format!("the token is in {}", path.display()))
        }
        User::List => {
            let users = operator.list_users(ListUsersRequest::default()).await?.users;
            let rows = users.iter().map(|user| {
                json!({
                    "name": user.name,
                    "role": word(user.role()),
                    "credential": user.credential,
                    "changed": render::time(user.changed_ms),
                    "etcd_roles": user.etcd_roles,
                })
            });
            let fields = ["name", "role", "credential", "changed"].map(|field| (field, field));
            let [name, role, credential, changed] = fields;
            output.show(&rows.collect::<Vec<_>>(), |rows| {
                if users.iter().all(|user| user.etcd_roles.is_empty()) {
                    return columns(rows, fields);
                }
                columns(rows, [name, role, credential, changed, ("etcd_roles", "etcd_roles")])
            })
        }
        User::Whoami => {
            let caller = operator.get_caller().await?;
            let (role, name) = (word(caller.role()), Some(caller.name).filter(|it| !it.is_empty()));
            output.show(&json!({ "name": name, "role": role }), |_| match &name {
                Some(name) => format!("{name}, with the role {role}"),
                None => String::from("anonymous: this member lets everybody do everything"),
            })
        }
    }
}

/// Asks on a terminal before the last administrator goes; scripts only get the warning.
async fn confirm_if_last(name: &str, operator: &Operator, output: &Output) -> Result<(), Failure> {
    let users = match operator.list_users(ListUsersRequest::default()).await {
        Ok(answer) => answer.users,
        Err(error) if error.is_passing() => return Err(error.into()),
        // The change itself is refused too, and that belongs in the audit.
        Err(_) => return Ok(()),
    };
    let administrators = users.iter().filter(|user| user.role() == UserRole::Administer);
    if !administrators.map(|user| user.name.as_str()).eq([name.trim()]) {
        return Ok(());
    }
    output.note(&format!(
        "warning: {name} is the last administrator; only a member's certificate can add another"
    ));
    if crate::confirm::can_ask() { crate::confirm::ask(output) } else { Ok(()) }
}

fn request(name: &str, role: Option<Role>) -> PutUserRequest {
    let role = match role {
        None => UserRole::Unspecified,
        Some(Role::Keys) => UserRole::Keys,
        Some(Role::Metrics) => UserRole::Metrics,
        Some(Role::Route) => UserRole::Route,
        Some(Role::Read) => UserRole::Read,
        Some(Role::Worker) => UserRole::Worker,
        Some(Role::Operate) => UserRole::Operate,
        Some(Role::Administer) => UserRole::Administer,
    };
    PutUserRequest { name: name.trim().to_owned(), role: role.into(), ..Default::default() }
}

fn word(role: UserRole) -> String {
    role.as_str_name().trim_start_matches("USER_ROLE_").to_lowercase()
}

async fn put(
    mut request: PutUserRequest,
    proof: Proof,
    operator: &Operator,
    output: &Output,
) -> Result<(), Failure> {
    let mut token = None;
    if let Some(path) = &proof.password_file {
        let password = read_password(path)?;
        if password.chars().count() < PASSWORD_ADVISED {
            output.note(&format!(
                "warning: this password is weak; use {PASSWORD_ADVISED} characters or more, or a \
                 token"
            ));
        }
        request.credential = Some(Credential::Password(password));
    } else if proof.certificate {
        request.credential = Some(Credential::Certificate(true));
    } else if request.is_new || proof.new_token || proof.token_out.is_some() {
        let new = client::new_token(&request.name)?;
        match &proof.token_out {
            // First, so that the group never has a token that nobody holds.
            Some(path) => {
                // But not for a group that is out of reach: the file would bar the next try.
                operator.get_settings(GetSettingsRequest::default()).await?;
                save(path, &new)?;
            }
            None => token = Some(new.clone()),
        }
        request.credential = Some(Credential::Token(new));
    }
    let answer = operator.put_user(request).await.inspect_err(|error| match &proof.token_out {
        Some(path) if error.is_passing() => {
            output.note(&format!("{} is kept: the group may have taken it", path.display()));
        }
        Some(path) => drop(std::fs::remove_file(path)),
        None => {}
    });
    let answer = answer.map_err(|error| match error.reason() {
        Some("USER_EXISTS") => {
            let hint = "`quorate user update` gives it another role or credential";
            Failure::new(Code::Conflict, format!("{error}; {hint}"))
        }
        _ => error.into(),
    })?;
    if let Some(path) = &proof.token_out {
        output.note(&format!("the token is in {}", path.display()));
    }
    let put = Put { receipt: answer.receipt.unwrap_or_default().into(), token };
    // Nothing but the token, so that it can be piped into a file.
    output.show(&put, |put| put.token.clone().unwrap_or_else(|| put.receipt.text()))
}

/// `etcdctl user add` keeps the newline at the end of a Secret, and `user add` takes it off.
async fn log_in(
    name: &str,
    file: &Path,
    operator: &Operator,
    global: &Global,
) -> Result<String, Failure> {
    let unusable = |why: String| Failure::usage(format!("{}: {why}", file.display()));
    let passwords = input::file::read(file, PASSWORD_FILE_BYTES_MAX)
        .and_then(|bytes| input::file::passwords(&bytes))
        .map_err(|error| unusable(format!("cannot be read: {error}")))?;
    check_transport(global)?;
    let mut failure = unusable("is empty".into());
    for password in passwords {
        failure = match operator.log_in(LogInRequest { name: name.to_owned(), password }).await {
            Ok(answer) => return Ok(answer.token),
            Err(error) => error.into(),
        };
        if !matches!(failure, Failure::Because(Code::Denied, _)) {
            break;
        }
    }
    Err(failure)
}

/// A password goes only where a token may.
fn check_transport(global: &Global) -> Result<(), Failure> {
    let endpoints = console::endpoints(&global.coordinators, global)?;
    let checked =
        endpoints.addresses().iter().try_for_each(|it| endpoints.credentials().check_secret(it));
    checked.map_err(|error| Failure::usage(error.to_string()))
}

fn read_password(path: &Path) -> Result<String, Failure> {
    let password = net::tls::read_text(path).map_err(|why| Failure::usage(why.to_string()))?;
    if password.contains(['\n', '\r']) {
        return Err(Failure::usage(format!("{}: a password is one line", path.display())));
    }
    Ok(password)
}

fn save(path: &Path, token: &str) -> Result<(), Failure> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(path);
    let written =
        file.and_then(|mut file| writeln!(file, "{token}").and_then(|()| file.sync_all()));
    written.map_err(|error| {
        let (code, hint) = match error.kind() {
            std::io::ErrorKind::AlreadyExists => {
                (Code::Conflict, "; choose another name: it may hold a token that is in use")
            }
            _ => (Code::Failed, ""),
        };
        Failure::new(code, format!("--token-out {}: {error}{hint}", path.display()))
    })
}
