//! A user of the cluster: asks any running member, and shows the token that it was given.

use std::rc::Rc;

use kvnode_member::{Applied, Caller, Credentials, MemberError};
use kvnode_mvcc::{
    ApplyError, Command, RangeResult, Request, Response, Revision,
    auth::{AuthError, AuthResponse, SimpleTokens},
};
use kvnode_proto::etcdserverpb::{InternalAuthenticateRequest, RangeRequest, RequestHeader};

use crate::{network::Reached, oracle::Violation, world::World};

/// See the module's documentation.
pub struct User {
    pub world: Rc<World>,
    name: &'static str,
    pub credentials: Credentials,
    /// Its number for etcd's judge.
    client: u64,
}

/// Every token was given by some member, so no member may refuse one for being ahead of its own state.
async fn identify(member: &Reached, credentials: &Credentials) -> Result<Caller, MemberError> {
    let outcome = member.identify(credentials).await;
    let given = credentials.token.as_deref().and_then(SimpleTokens::index);
    let applied = member.reader().view().applied().0.0;
    let is_hasty = outcome == Err(MemberError::InvalidToken) && given.is_some_and(|index| index > applied);
    assert!(!is_hasty, "a member that has applied {applied} refuses the token of {given:?}");
    outcome
}

impl User {
    pub fn new(world: Rc<World>, name: &'static str) -> Self {
        let client = world.report.as_ref().map_or(0, |report| report.borrow_mut().client());
        Self { world, name, credentials: Credentials::default(), client }
    }

    /// Has a member do something. `None`: no answer came.
    pub async fn propose(&mut self, command: Command) -> Option<Result<Applied, MemberError>> {
        let (credentials, began, asked) =
            (self.credentials.clone(), self.world.clock.micros(), command.clone());
        let propose = move |member: Reached| async move {
            let who = identify(&member, &credentials).await?;
            let header = RequestHeader { id: 0, username: who.user, auth_revision: who.auth_revision };
            let applied = member.propose(Request { header, command }).await?;
            Ok::<_, MemberError>((applied, member.reader().view().revision()))
        };
        let outcome = self.world.ask(propose).await.map(|outcome| {
            outcome.map(|(applied, seen)| {
                if seen < applied.revision {
                    let what = format!("{applied:?} was answered before readers could see it, at {seen}");
                    self.world.judge(Err(Violation(what)));
                }
                applied
            })
        });
        if let Some(report) = &self.world.report {
            let times = began..self.world.clock.micros();
            report.borrow_mut().wrote(&mut self.client, times, &asked, outcome.as_ref());
        }
        let outcome = outcome?;
        self.renew_token(outcome.as_ref().err()).await;
        Some(outcome)
    }

    /// Reads as things are now.
    pub async fn range(&mut self, request: RangeRequest) -> Option<Result<RangeResult, MemberError>> {
        let (credentials, began, asked) =
            (self.credentials.clone(), self.world.clock.micros(), request.clone());
        let read = move |member: Reached| async move {
            member.linearize().await?;
            let who = identify(&member, &credentials).await?;
            let view = member.reader().view();
            view.authorizer().range(who.requester(), &request).map_err(ApplyError::from)?;
            view.range(&request).map_err(|error| MemberError::Apply(error.into()))
        };
        let outcome = self.world.ask(read).await?;
        if let (Some(report), Ok(found)) = (&self.world.report, &outcome) {
            let times = began..self.world.clock.micros();
            report.borrow_mut().read(self.client, times, &asked, found);
        }
        self.renew_token(outcome.as_ref().err()).await;
        Some(outcome)
    }

    /// Asks for a token if the lack of one may be the reason for this error. The password is right.
    async fn renew_token(&mut self, error: Option<&MemberError>) {
        let unknown = match error {
            Some(MemberError::InvalidToken) => true,
            Some(MemberError::Apply(ApplyError::Auth(error))) => *error != AuthError::PermissionDenied,
            _ => false,
        };
        if !unknown {
            return;
        }
        let request = InternalAuthenticateRequest {
            name: self.name.to_owned(),
            simple_token: format!("letters{}", self.world.below(1 << 30)),
            ..InternalAuthenticateRequest::default()
        };
        let ask = |member: Reached| async move { member.propose(Command::Authenticate(request)).await };
        let answer = self.world.ask(ask).await;
        self.credentials.token = match answer {
            Some(Ok(Applied { response: Response::Auth(AuthResponse::Authenticated { token }), .. })) => {
                Some(token)
            }
            _ => None,
        };
    }

    /// The newest revision that any member told of.
    pub fn newest(&self) -> Revision {
        Revision(self.world.oracle.borrow().history.newest())
    }
}
