//! Provides RocksDB as a library in the cache, so that librocksdb-sys need not compile it.
//!
//! That crate compiles about 340 files singly, each with the same large headers. This module includes them in
//! a few units instead, as RocksDB's own `make unity.a` does, with the crate's sources and flags.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::{
    command::Command,
    files::{self, cache, variable},
    install,
    steps::in_parallel,
};

/// Fixed, so that every machine builds the same library. Compiling one takes up to 3 GiB of memory.
const UNITS: usize = 8;
const MAX_JOBS: usize = 4;
/// Those of librocksdb-sys for Linux and the feature `lz4`.
const FLAGS: &str = "-std=c++20 -fPIC -ffunction-sections -fdata-sections -w -DNDEBUG -DLZ4 \
                     -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX \
                     -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT \
                     -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT -include cstdint -I. -Irocksdb \
                     -Irocksdb/include -Irocksdb/third-party/gtest-1.8.1/fused-src";
const HARDWARE_CRC: &str = if cfg!(target_arch = "x86_64") { "-msse4.2 -mpclmul" } else { "" };

/// That of librocksdb-sys ends in the library's: 0.19.0+11.8.1.
fn version() -> Result<String> {
    let lock = files::read("Cargo.lock")?;
    let version =
        lock.split("name = \"librocksdb-sys\"").nth(1).and_then(|rest| rest.split(['+', '"']).nth(2));
    Ok(version.context("Cargo.lock has no RocksDB")?.to_owned())
}

fn may_be_prebuilt() -> Result<bool> {
    let mode = variable("JEROBOAM_ROCKSDB").unwrap_or_else(|| "auto".to_owned());
    ensure!(
        ["auto", "source"].contains(&mode.as_str()),
        "JEROBOAM_ROCKSDB is {mode:?}; it must be auto or source"
    );
    Ok(mode == "auto")
}

/// Installs conda-forge's build, if it is within reach.
pub(crate) fn download() -> Result<()> {
    let version = version()?;
    if may_be_prebuilt()?
        && install::conda_installer().is_some()
        && let Err(error) = install::conda(&format!("rocksdb-{version}"), &[&format!("rocksdb={version}")])
    {
        say!("{error:#}\nRocksDB will be compiled from source");
    }
    Ok(())
}

/// Makes Cargo link conda-forge's build, or else one without optimization.
pub(crate) fn for_tests(cargo: Command) -> Result<Command> {
    let prefix = cache(&format!("rocksdb-{}", version()?));
    if !may_be_prebuilt()? || !files::exists(&format!("{prefix}/complete")) {
        return compiled(cargo, "-O0");
    }
    let flags = format!("CARGO_TARGET_{}_UNKNOWN_LINUX_GNU_RUSTFLAGS", std::env::consts::ARCH.to_uppercase());
    Ok(cargo
        .env("ROCKSDB_LIB_DIR", &format!("{prefix}/lib"))
        .env(&flags, &format!("-C link-arg=-Wl,-rpath,{prefix}/lib")))
}

/// Makes Cargo link an optimized build. That of conda-forge computes CRC32C in software, and needs conda's
/// C++ runtime.
pub(crate) fn for_release(cargo: Command) -> Result<Command> {
    compiled(cargo, "-O2")
}

fn compiled(cargo: Command, level: &str) -> Result<Command> {
    let flags = format!("{level} {FLAGS} {HARDWARE_CRC}");
    let recipe = format!("g++ {} {flags}, {UNITS} units", cmd!("g++ -dumpfullversion").read()?);
    // Cargo notices another directory, but not another library in the same one.
    let directory = cache(&format!(
        "rocksdb-{}{level}-{:.8}",
        version()?,
        cmd!("sha256sum").input(recipe.clone()).read()?
    ));
    let lock = std::fs::File::create(cache("rocksdb.lock"))?;
    lock.lock()?;
    install::once(&directory, &recipe, || compile(&directory, &flags))?;
    // The linker finds this before the shared library, which may be newer than that of Debian's hosts.
    let runtime = cmd!("g++ -print-file-name=libstdc++.a").read()?;
    files::link(&runtime, &format!("{directory}/libstdc++.a"))?;
    Ok(cargo.env("ROCKSDB_LIB_DIR", &directory).env("ROCKSDB_STATIC", "1"))
}

fn compile(directory: &str, flags: &str) -> Result<()> {
    let metadata: Value = serde_json::from_str(
        &cmd!("cargo metadata --locked --format-version 1 --filter-platform host-tuple").read()?,
    )?;
    let sources_of = |name: &str| {
        let package =
            metadata["packages"].as_array().into_iter().flatten().find(|package| package["name"] == name);
        package
            .and_then(|package| package["manifest_path"].as_str()?.strip_suffix("/Cargo.toml"))
            .context(format!("Cargo lacks {name}"))
    };
    let rocksdb = sources_of("librocksdb-sys")?;
    let lz4 = sources_of("lz4-sys")?;
    let (_work, work) = files::temporary()?;
    // The crate has its own version of this generated file.
    let list = files::read(&format!("{rocksdb}/rocksdb_lib_sources.txt"))?
        .replace("util/build_version.cc", "")
        + " build_version.cc";
    let includes = Vec::from_iter(list.split_whitespace().map(|name| format!("#include \"{name}\"\n")));
    let units = Vec::from_iter(
        includes
            .chunks(includes.len().div_ceil(UNITS))
            .zip(0..)
            .map(|(lines, index)| (format!("{work}/{index}"), lines)),
    );
    let jobs = std::thread::available_parallelism()?.get().min(MAX_JOBS);
    let results = in_parallel(
        &units,
        jobs,
        |(unit, _)| format!("{unit}.log"),
        |(unit, lines)| {
            cmd!("g++ -I{lz4}/liblz4/lib -c -o {unit}.o -xc++ -")
                .args(flags.split_whitespace())
                .input(lines.concat())
                .directory(rocksdb)
                .quietly()
        },
    );
    results.into_iter().collect::<Result<()>>()?;
    files::create_directory(directory)?;
    cmd!("ar crsD {directory}/librocksdb.a").args(units.iter().map(|(unit, _)| format!("{unit}.o"))).quietly()
}
