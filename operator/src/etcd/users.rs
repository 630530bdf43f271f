//! The calls about users and roles. All of them go through the log of the cluster, questions too, so none is made without need.

use bytes::Bytes;
use crds::user::Access;
use kvnode_proto::authpb::{Permission, UserAddOptions, permission::Type};
use kvnode_proto::etcdserverpb::auth_client::AuthClient;
use kvnode_proto::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest,
    AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest, AuthUserAddRequest,
    AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest, AuthUserGrantRoleRequest,
    AuthUserRevokeRoleRequest, AuthenticateRequest,
};
use operator_plan::observed::PasswordAnswer;
use operator_plan::user::Grant;
use tonic::transport::Channel;

use super::error::{EtcdError, Refusal};
use super::member::MemberClient;
use crate::limits;

/// How a user proves who it is.
#[derive(Clone, Copy)]
pub enum Proof<'a> {
    /// By a certificate alone.
    Certificate,
    /// By this password.
    Password(&'a str),
}

impl MemberClient {
    fn auth(&self) -> AuthClient<Channel> {
        AuthClient::new(self.channel()).max_decoding_message_size(limits::ANSWER_BYTES)
    }

    /// Lets only users do something from now on. The user root has to have the role root.
    pub async fn enable_auth(&self) -> Result<(), EtcdError> {
        let mut client = self.auth();
        self.change("AuthEnable", async move { client.auth_enable(AuthEnableRequest {}).await }).await
    }

    /// Lets every client do everything.
    pub async fn disable_auth(&self) -> Result<(), EtcdError> {
        let mut client = self.auth();
        self.change("AuthDisable", async move { client.auth_disable(AuthDisableRequest {}).await }).await
    }

    /// Whether this is a user's password. A member compares it for a tenth of a second.
    pub async fn check_password(&self, user: &str, password: &str) -> Result<PasswordAnswer, EtcdError> {
        let mut client = self.auth();
        let request = AuthenticateRequest { name: user.to_owned(), password: password.to_owned() };
        match self.ask("Authenticate", async move { client.authenticate(request).await }).await {
            Ok(_) => Ok(PasswordAnswer::Right),
            Err(error) => match error.refusal() {
                Some(Refusal::WrongPassword) => Ok(PasswordAnswer::Wrong),
                Some(Refusal::NoPassword) => Ok(PasswordAnswer::Unused),
                _ => Err(error),
            },
        }
    }

    /// Gives a user another password.
    pub async fn change_password(&self, user: &str, password: &str) -> Result<(), EtcdError> {
        let mut client = self.auth();
        let (name, password) = (user.to_owned(), password.to_owned());
        let request = AuthUserChangePasswordRequest { name, password, ..Default::default() };
        self.change("UserChangePassword", async move { client.user_change_password(request).await }).await
    }

    /// The roles of a user; `None` if there is no such user.
    pub async fn user(&self, name: &str) -> Result<Option<Vec<String>>, EtcdError> {
        let mut client = self.auth();
        let request = AuthUserGetRequest { name: name.to_owned() };
        let answer = self.ask("UserGet", async move { client.user_get(request).await }).await;
        Ok(if_there(answer)?.map(|answer| answer.roles))
    }

    /// Adds a user without a role.
    pub async fn add_user(&self, name: &str, proof: Proof<'_>) -> Result<(), EtcdError> {
        let mut client = self.auth();
        let (password, no_password) = match proof {
            Proof::Certificate => (String::new(), true),
            Proof::Password(password) => (password.to_owned(), false),
        };
        let request = AuthUserAddRequest {
            name: name.to_owned(),
            password,
            options: Some(UserAddOptions { no_password }),
            ..Default::default()
        };
        self.change("UserAdd", async move { client.user_add(request).await }).await
    }

    /// Deletes a user; one that is gone is a success.
    pub async fn delete_user(&self, name: &str) -> Result<(), EtcdError> {
        let mut client = self.auth();
        let request = AuthUserDeleteRequest { name: name.to_owned() };
        let answer = self.ask("UserDelete", async move { client.user_delete(request).await }).await;
        if_there(answer).map(|_| ())
    }

    /// Gives a user a role.
    pub async fn grant_role(&self, user: &str, role: &str) -> Result<(), EtcdError> {
        let mut client = self.auth();
        let request = AuthUserGrantRoleRequest { user: user.to_owned(), role: role.to_owned() };
        self.change("UserGrantRole", async move { client.user_grant_role(request).await }).await
    }

    /// Takes a role from a user.
    pub async fn revoke_role(&self, user: &str, role: &str) -> Result<(), EtcdError> {
        let mut client = self.auth();
        let request = AuthUserRevokeRoleRequest { name: user.to_owned(), role: role.to_owned() };
        self.change("UserRevokeRole", async move { client.user_revoke_role(request).await }).await
    }

    /// What a role allows; `None` if there is no such role. A permission of an unknown kind allows nothing and is left out.
    pub async fn role(&self, name: &str) -> Result<Option<Vec<Grant>>, EtcdError> {
        let mut client = self.auth();
        let request = AuthRoleGetRequest { role: name.to_owned() };
        let answer = self.ask("RoleGet", async move { client.role_get(request).await }).await;
        Ok(if_there(answer)?.map(|answer| answer.perm.iter().filter_map(granted).collect()))
    }

    /// Adds a role that allows nothing.
    pub async fn add_role(&self, name: &str) -> Result<(), EtcdError> {
        let mut client = self.auth();
        let request = AuthRoleAddRequest { name: name.to_owned() };
        self.change("RoleAdd", async move { client.role_add(request).await }).await
    }

    /// Deletes a role, also from the users that have it; one that is gone is a success.
    pub async fn delete_role(&self, name: &str) -> Result<(), EtcdError> {
        let mut client = self.auth();
        let request = AuthRoleDeleteRequest { role: name.to_owned() };
        let answer = self.ask("RoleDelete", async move { client.role_delete(request).await }).await;
        if_there(answer).map(|_| ())
    }

    /// Lets a role do something, or something else with the same keys.
    pub async fn grant(&self, role: &str, grant: &Grant) -> Result<(), EtcdError> {
        let mut client = self.auth();
        let request = AuthRoleGrantPermissionRequest { name: role.to_owned(), perm: Some(permission(grant)) };
        self.change("RoleGrantPermission", async move { client.role_grant_permission(request).await }).await
    }

    /// Lets a role do nothing more with these keys.
    pub async fn revoke(&self, role: &str, grant: &Grant) -> Result<(), EtcdError> {
        let mut client = self.auth();
        let Permission { key, range_end, .. } = permission(grant);
        let request = AuthRoleRevokePermissionRequest { role: role.to_owned(), key, range_end };
        self.change("RoleRevokePermission", async move { client.role_revoke_permission(request).await }).await
    }
}

/// An answer about something that may not exist.
fn if_there<T>(answer: Result<T, EtcdError>) -> Result<Option<T>, EtcdError> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(error) if error.refusal() == Some(Refusal::Absent) => Ok(None),
        Err(error) => Err(error),
    }
}

fn permission(grant: &Grant) -> Permission {
    let kind = match grant.access {
        Access::Read => Type::Read,
        Access::Write => Type::Write,
        Access::ReadWrite => Type::Readwrite,
    };
    Permission {
        perm_type: kind as i32,
        key: Bytes::copy_from_slice(&grant.key),
        range_end: Bytes::copy_from_slice(&grant.range_end),
    }
}

fn granted(permission: &Permission) -> Option<Grant> {
    let access = match Type::try_from(permission.perm_type).ok()? {
        Type::Read => Access::Read,
        Type::Write => Access::Write,
        Type::Readwrite => Access::ReadWrite,
    };
    Some(Grant { key: permission.key.to_vec(), range_end: permission.range_end.to_vec(), access })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_are_the_same_on_their_way_back() {
        for access in [Access::Read, Access::Write, Access::ReadWrite] {
            let grant = Grant { key: b"a".to_vec(), range_end: vec![0], access };
            assert_eq!(granted(&permission(&grant)), Some(grant));
        }
        assert_eq!(granted(&Permission { perm_type: 3, ..Permission::default() }), None);
    }
}
