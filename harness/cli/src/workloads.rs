//! Your own workload: which requests clients send, and which checkers verify the replies.
//!
//! Implement [`KeyedWorkload`] if each operation uses one key, or else [`Generator`] and [`Workload`]. Then
//! describe it in a [`WorkloadInfo`]. This example uses the built-in checker of counters for other requests:
//!
//! ```
//! use rashomon::core::rand::RngExt;
//! use rashomon::core::rpc::Body;
//! use rashomon::core::{System, Value};
//! use rashomon::workloads::{GeneratorContext, Invocation, KeyedWorkload, Keys, Next, Request, WorkloadInfo};
//!
//! #[derive(Default)]
//! struct Likes;
//!
//! impl KeyedWorkload for Likes {
//!     fn next(&mut self, keys: &mut Keys, context: &mut GeneratorContext) -> Next<Invocation> {
//!         let post = keys.draw(context.rng);
//!         let invocation = if context.rng.random_bool(0.5) {
//!             Invocation::new("add", post, 1)
//!         } else {
//!             Invocation::new("read", post, Value::Null)
//!         };
//!         Next::Do(context.thread(), invocation)
//!     }
//!
//!     fn request(&self, invocation: &Invocation) -> Request {
//!         let fields = [("post", invocation.key.clone().into())];
//!         match &*invocation.f {
//!             "add" => Request::new("like", fields),
//!             _ => Request::new("show", fields).read_only(),
//!         }
//!     }
//!
//!     fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
//!         match &*invocation.f {
//!             "add" => Ok(invocation.value.clone()),
//!             _ => reply.get("likes").cloned().ok_or("`likes` is missing".to_owned()),
//!         }
//!     }
//! }
//!
//! const LIKES: WorkloadInfo = WorkloadInfo {
//!     name: "likes",
//!     ops: &["add", "read"],
//!     checkers: &["counter", "stats"],
//!     make: || Likes::over(Keys::new(3)),
//!     ..WorkloadInfo::DEFAULT
//! };
//!
//! // The system lists "likes" in its `workloads`.
//! fn test<Blog: System>() {
//!     rashomon::simulate::<Blog>().with_workload(LIKES).assert_valid();
//! }
//! ```

pub use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Keys, Next};
pub use rashomon_core::{Stall, Stalls};
pub use rashomon_workloads::{KeyedWorkload, Request, RequestExample, Workload, WorkloadInfo};

/// Finds a built-in workload, for example to check its history with your own checker:
///
/// ```
/// use rashomon::workloads::{WorkloadInfo, by_name};
///
/// let register = *by_name("register").unwrap();
/// let audited = WorkloadInfo { name: "audited-register", checkers: &["audit", "stats"], ..register };
/// assert_eq!(audited.ops, ["read", "write", "cas", "delete"]);
/// ```
///
pub use rashomon_workloads::by_name;
