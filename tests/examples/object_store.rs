//! Runs the S3-compatible server of the tests until stdin ends, for scripts. Prints its endpoint, bucket and credentials on one line.

use std::io;

use quorate_s3_server::{ACCESS_KEY, BUCKET, SECRET_KEY, Store};

fn main() -> io::Result<()> {
    let store = Store::start();
    println!("{} {BUCKET} {ACCESS_KEY} {SECRET_KEY}", store.endpoint);
    io::copy(&mut io::stdin(), &mut io::sink()).map(drop)
}
