//! A dishonest leader can put any request into a block. In a hardened cluster, the transition function rejects those that lack
//! authority.

mod authors;
mod cluster;
mod enabling;
mod logins;
mod members;
mod records;
mod seals;
mod signed_writes;
mod unsigned;
mod writes;
