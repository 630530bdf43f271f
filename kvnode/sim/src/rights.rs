//! Users and rights: what a user may not do any more must fail at every member, and what it may must not.

use std::rc::Rc;

use bytes::Bytes;
use kvnode_member::MemberError;
use kvnode_mvcc::{
    ApplyError, Command,
    auth::{AuthError, ROOT},
};
use kvnode_proto::{
    authpb::{Permission, permission::Type},
    etcdserverpb::{
        AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGrantPermissionRequest,
        AuthRoleRevokePermissionRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
        AuthUserGrantRoleRequest, AuthUserRevokeRoleRequest, Compare, DeleteRangeRequest, PutRequest,
        RangeRequest, TxnRequest, request_op::Request,
    },
};

use crate::{
    clock::SECOND,
    oracle::Violation,
    transactions::operations,
    users::User,
    world::{Phase, World},
};

const GUEST: &str = "guest";

/// Any will do, in base64: passwords are compared elsewhere.
const PASSWORD: &str = "eA==";

/// Keys of a room.
const KEYS: u64 = 5;

/// How often the guest comes while it has a right.
const VISITS: usize = 2;

/// Switches authentication on, then gives a guest the right to one room after the other and takes it away again, for ever.
pub async fn run(world: Rc<World>) {
    let (mut root, mut guest) = (User::new(Rc::clone(&world), ROOT), User::new(Rc::clone(&world), GUEST));
    for command in house() {
        insist(&mut root, &command).await;
    }
    world.note(|| "authentication is on".to_owned());
    loop {
        world.pause(SECOND).await;
        if world.phase.get() == Phase::Rest {
            continue;
        }
        let room = Room(world.number());
        let right = [Type::Read, Type::Write, Type::Readwrite][world.below(3) as usize];
        visit(&mut guest, &room, None).await;
        let mut is_certain = true;
        for command in [room.add_role(), room.grant(right), room.grant_role()] {
            is_certain &= insist(&mut root, &command).await;
        }
        for _ in 0..VISITS {
            visit(&mut guest, &room, Some(right)).await;
        }
        for command in room.take_away(&world, right) {
            insist(&mut root, &command).await;
        }
        // Else an attempt to give the right may still be on its way.
        if is_certain {
            visit(&mut guest, &room, None).await;
        }
        if world.chance(300) {
            change_password(&mut root, &guest).await;
        }
    }
}

/// No member may take the guest's token any more.
async fn change_password(root: &mut User, guest: &User) {
    let (name, hashed_password) = (GUEST.to_owned(), PASSWORD.to_owned());
    let request = AuthUserChangePasswordRequest { name, hashed_password, ..Default::default() };
    insist(root, &Command::AuthUserChangePassword(request)).await;
    root.world.outdated.borrow_mut().push(guest.credentials.clone());
}

/// An interval of keys that no other room has, and a role for it.
struct Room(u64);

impl Room {
    fn key(&self, number: u64) -> Bytes {
        format!("{}/{number}", self.role()).into()
    }

    fn role(&self) -> String {
        format!("room{}", self.0)
    }

    fn add_role(&self) -> Command {
        Command::AuthRoleAdd(AuthRoleAddRequest { name: self.role() })
    }

    fn grant(&self, right: Type) -> Command {
        let perm = Some(Permission { perm_type: right as i32, key: self.key(0), range_end: self.key(KEYS) });
        Command::AuthRoleGrantPermission(AuthRoleGrantPermissionRequest { name: self.role(), perm })
    }

    fn grant_role(&self) -> Command {
        Command::AuthUserGrantRole(AuthUserGrantRoleRequest { user: GUEST.to_owned(), role: self.role() })
    }

    /// One of the ways in which the guest loses its right.
    fn take_away(&self, world: &World, right: Type) -> Vec<Command> {
        let (role, key, range_end) = (self.role(), self.key(0), self.key(KEYS));
        match world.below(3) {
            0 => vec![Command::AuthRoleRevokePermission(AuthRoleRevokePermissionRequest {
                role,
                key,
                range_end,
            })],
            1 => {
                vec![Command::AuthUserRevokeRole(AuthUserRevokeRoleRequest { name: GUEST.to_owned(), role })]
            }
            // A new role of that name is another role.
            _ => vec![
                Command::AuthRoleDelete(AuthRoleDeleteRequest { role }),
                self.add_role(),
                self.grant(right),
            ],
        }
    }
}

/// What makes root, the guest and their roles.
fn house() -> Vec<Command> {
    let user = |name: &str| AuthUserAddRequest {
        name: name.to_owned(),
        hashed_password: PASSWORD.to_owned(),
        ..AuthUserAddRequest::default()
    };
    let names = [ROOT, GUEST];
    let users = names.map(|name| Command::AuthUserAdd(user(name)));
    let roles = names.map(|name| Command::AuthRoleAdd(AuthRoleAddRequest { name: name.to_owned() }));
    let grants = names.map(|name| {
        Command::AuthUserGrantRole(AuthUserGrantRoleRequest { user: name.to_owned(), role: name.to_owned() })
    });
    let on = Command::AuthEnable(AuthEnableRequest::default());
    users.into_iter().chain(roles).chain(grants).chain([on]).collect()
}

/// Tries until it has happened. Returns whether that is all that happens: an attempt without an answer may still be on its way.
pub async fn insist(root: &mut User, command: &Command) -> bool {
    let mut is_certain = true;
    loop {
        match root.propose(command.clone()).await {
            Some(Ok(_)) => return is_certain,
            // An earlier attempt succeeded although its answer was lost.
            Some(Err(MemberError::Apply(ApplyError::Auth(
                AuthError::UserAlreadyExist
                | AuthError::RoleAlreadyExist
                | AuthError::PermissionNotGranted
                | AuthError::RoleNotGranted
                | AuthError::RoleNotFound,
            )))) => return is_certain,
            // Refused.
            Some(Err(MemberError::Apply(_) | MemberError::InvalidToken)) => {}
            _ => is_certain = false,
        }
        root.world.pause(SECOND).await;
    }
}

/// A transaction of one operation.
fn alone(request: Request) -> TxnRequest {
    TxnRequest { success: operations([request]), ..TxnRequest::default() }
}

/// Something that the guest does in a room.
struct Visit {
    request: Request,
    /// What it takes.
    needs: Type,
    /// Whether it reaches beyond the keys of the room.
    is_outside: bool,
}

impl Visit {
    fn draw(world: &World, room: &Room) -> Self {
        let (first, last) = (world.below(KEYS + 1), world.below(KEYS + 1));
        let (key, range_end) = (room.key(first.min(last)), room.key(first.max(last) + 1));
        let (prev_kv, is_outside) = (world.chance(300), first.max(last) == KEYS);
        let writes = if prev_kv { Type::Readwrite } else { Type::Write };
        let (request, needs) = match world.below(5) {
            0 => {
                let (key, value) = (room.key(first.max(last)), format!("visit{}", world.number()).into());
                (Request::RequestPut(PutRequest { key, value, prev_kv, ..PutRequest::default() }), writes)
            }
            1 => (Request::RequestDeleteRange(DeleteRangeRequest { key, range_end, prev_kv }), writes),
            2 => {
                let compare = vec![Compare { key, range_end, ..Compare::default() }];
                (Request::RequestTxn(TxnRequest { compare, ..TxnRequest::default() }), Type::Read)
            }
            _ => (
                Request::RequestRange(RangeRequest { key, range_end, ..RangeRequest::default() }),
                Type::Read,
            ),
        };
        Self { request, needs, is_outside }
    }

    fn is_allowed(&self, right: Option<Type>) -> bool {
        !self.is_outside && right.is_some_and(|right| right == self.needs || right == Type::Readwrite)
    }
}

/// Reads or writes in a room, at any member. Some hide what they do in transactions.
async fn visit(guest: &mut User, room: &Room, right: Option<Type>) {
    let world = Rc::clone(&guest.world);
    let visit = Visit::draw(&world, room);
    let outcome = match visit.request.clone() {
        Request::RequestRange(range) => guest.range(range).await.map(|outcome| outcome.map(drop)),
        request => {
            let command = match request {
                Request::RequestPut(put) if world.chance(500) => Command::Put(put),
                Request::RequestDeleteRange(delete) if world.chance(500) => Command::DeleteRange(delete),
                // What is forbidden is so in a branch that is not taken, too.
                request if !visit.is_allowed(right) && room.0.is_multiple_of(2) => {
                    let hidden = TxnRequest { failure: operations([request]), ..TxnRequest::default() };
                    Command::Txn(alone(Request::RequestTxn(hidden)))
                }
                request => Command::Txn(alone(Request::RequestTxn(alone(request)))),
            };
            guest.propose(command).await.map(|outcome| outcome.map(drop))
        }
    };
    let Some(outcome) = outcome else { return };
    world.stats.borrow_mut().visits += 1;
    let denied = MemberError::Apply(AuthError::PermissionDenied.into());
    let what = match (visit.is_allowed(right), outcome) {
        (true, Err(error)) if error == denied => "a right that was given is not known",
        (false, Ok(())) => "a right was used that was not given, or was taken away",
        _ => return,
    };
    world.judge(Err(Violation(format!("{what}: {right:?}, {:?}", visit.request))));
}
