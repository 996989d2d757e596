//! Hostile and damaged images, and a cache that is shared, interrupted or copied. The end-to-end tests compare ordinary
//! images with Docker.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io, thread};

use duress_containers::UnpackedImage;
use duress_deploy_api::container::ContainerSpec;
use serde_json::json;
use tar::EntryType::{self, Directory, GNULongName, Link, Regular, Symlink};

use crate::Cache;
use crate::stream::digest;

/// A layer of entries with a type, a path, and a content or the target of a link. The tar crate would refuse such paths.
fn layer(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for &(kind, path, text) in entries {
        let mut header = tar::Header::new_gnu();
        let (target, content) = if matches!(kind, Link | Symlink) { (text, "") } else { ("", text) };
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_entry_type(kind);
        header.set_size(content.len() as u64);
        header.set_mode(0o555);
        header.set_uid(7);
        header.set_cksum();
        archive.append(&header, content.as_bytes()).unwrap();
    }
    archive.into_inner().unwrap()
}

struct Fixture(tempfile::TempDir);

impl Fixture {
    fn new() -> Fixture {
        Fixture(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Writes an OCI layout, and returns its files.
    fn write(&self, layers: &[Vec<u8>]) -> Vec<PathBuf> {
        let blobs = self.path("layout/blobs/sha256");
        let mut files = Vec::new();
        fs::create_dir_all(&blobs).unwrap();
        let mut store = |bytes: &[u8]| {
            files.push(blobs.join(digest(bytes).hex()));
            fs::write(files.last().unwrap(), bytes).unwrap();
            json!({"mediaType": "", "digest": digest(bytes), "size": bytes.len()})
        };
        let rootfs = json!({"diff_ids": layers.iter().map(|layer| digest(layer)).collect::<Vec<_>>()});
        let layers: Vec<_> = layers.iter().map(|layer| store(layer)).collect();
        let config = json!({"os": "linux", "architecture": crate::source::ARCHITECTURE, "rootfs": rootfs});
        let manifest = json!({"schemaVersion": 2, "config": store(config.to_string().as_bytes()), "layers": layers});
        let foreign =
            json!({"mediaType": "", "digest": "", "size": 0, "platform": {"os": "linux", "architecture": "s390x"}});
        let index = json!({"schemaVersion": 2, "manifests": [foreign, store(manifest.to_string().as_bytes())]});
        let outer = json!({"schemaVersion": 2, "manifests": [store(index.to_string().as_bytes())]});
        fs::write(self.path("layout/index.json"), outer.to_string()).unwrap();
        files
    }

    fn provide(&self) -> io::Result<UnpackedImage> {
        let cache = Cache::open(&self.path("cache"))?;
        let name = format!("oci:{}", self.path("layout").display());
        Ok(cache.image(&cache.provide(&ContainerSpec::new("n1".into(), name), &|_, _, bytes| bytes)?))
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        let _ = Cache::clear(&self.path("cache"), false);
    }
}

fn names(directory: &Path) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn no_entry_reaches_a_file_outside_the_image() {
    let fixture = Fixture::new();
    let outside = fixture.path("outside").display().to_string();
    let long = "x".repeat(2 << 20);
    let secret = format!("{outside}/secret");
    fs::create_dir(&outside).and_then(|()| fs::write(&secret, "secret")).unwrap();
    for (entries, error) in [
        (vec![(Regular, "../../../../outside/secret", "x")], "leads out of the image"),
        (vec![(Regular, &secret, "x")], ""),
        (vec![(Symlink, "a", &outside), (Regular, "a/secret", "x")], ""),
        (vec![(Symlink, "a", "../../../../outside"), (Regular, "a/new", "x")], ""),
        (vec![(Symlink, "a", &secret), (Regular, "a", "x")], ""),
        (vec![(Symlink, "a", &outside), (Regular, "a/.wh.secret", ""), (Regular, ".wh...", "")], ""),
        (vec![(Symlink, "etc", &outside), (Symlink, ".duress", &outside)], ""),
        (vec![(Link, "a", &secret)], "leads to no file"),
        (vec![(Directory, "a", ""), (Link, "a/b", "a")], "leads to no file"),
        (vec![(Symlink, "a", "a"), (Regular, "a/b", "x")], "not a directory"),
        (vec![(GNULongName, "a", &long), (Regular, "a", "x")], "exceeds 1 MiB"),
    ] {
        let split: Vec<_> = entries.chunks(1).map(layer).collect();
        for layers in [vec![layer(&entries)], split] {
            fixture.write(&layers);
            let found = fixture.provide().err().map(|error| error.to_string()).unwrap_or_default();
            assert!(found.contains(error) && found.is_empty() == error.is_empty(), "{}: {found}", entries[0].1);
            assert_eq!(names(outside.as_ref()), ["secret"]);
            assert_eq!((fs::read(&secret).unwrap(), fs::metadata(&secret).unwrap().nlink()), ("secret".into(), 1));
        }
    }
}

#[test]
fn a_whiteout_hides_only_the_layers_below() {
    let fixture = Fixture::new();
    let lower = layer(&[(Regular, "a/old", ""), (Regular, "b/old", ""), (Regular, "b/kept", "")]);
    let upper = ["a/new", "a/.wh..wh..opq", "b/.wh.old", "b/new", "b/.wh.new"].map(|path| (Regular, path, ""));
    fixture.write(&[lower, layer(&upper)]);
    let root = fixture.provide().unwrap().root();
    assert_eq!([names(&root.join("a")), names(&root.join("b"))].concat(), ["new", "kept", "new"]);
}

#[test]
fn every_damaged_blob_is_refused_and_leaves_the_cache_usable() {
    let fixture = Fixture::new();
    for file in fixture.write(&[layer(&[(Regular, "a", "content")])]) {
        let intact = fs::read(&file).unwrap();
        for at in (0..intact.len()).step_by(64) {
            let flipped = [&intact[..at], &[intact[at] ^ 1], &intact[at + 1..]].concat();
            for damaged in [&flipped, &intact[..at]] {
                fs::write(&file, damaged).unwrap();
                assert!(fixture.provide().unwrap_err().to_string().contains("has the digest"));
            }
        }
        fs::write(&file, intact).unwrap();
    }
    assert_eq!(fs::read(fixture.provide().unwrap().root().join("a")).unwrap(), b"content");
}

#[test]
fn a_layer_is_unpacked_once_despite_leftovers_concurrent_users_and_a_copy() {
    let fixture = Fixture::new();
    let base = layer(&[(Directory, "read-only", ""), (Regular, "read-only/a", "x")]);
    let files = fixture.write(std::slice::from_ref(&base));
    let user = Cache::open(&fixture.path("cache")).unwrap();
    fs::create_dir_all(fixture.path(&format!("cache/layers/{}.partial/1", digest(&base).hex()))).unwrap();
    let inode = || fixture.provide().unwrap().root().join("read-only/a").metadata().unwrap().ino();
    let inodes = thread::scope(|scope| [(); 8].map(|()| scope.spawn(inode)).map(|thread| thread.join().unwrap()));
    fixture.write(&[base, layer(&[(Regular, "b", "")])]);
    fs::remove_file(&files[0]).unwrap();
    assert_eq!(inodes, [inode(); 8]);

    assert_eq!(Cache::clear(&fixture.path("cache"), false).unwrap_err().kind(), io::ErrorKind::WouldBlock);
    drop(user);
    fs::rename(fixture.path("cache"), fixture.path("old")).unwrap();
    assert!(
        std::process::Command::new("cp")
            .args(["-a", "old", "cache"])
            .current_dir(fixture.path(""))
            .status()
            .unwrap()
            .success()
    );
    assert_eq!(
        fixture.provide().unwrap().index().unwrap().get(inode()).map(|file| (file.owner, file.links)),
        Some(([7, 0], 1))
    );
    assert!(Cache::clear(&fixture.path("old"), false).unwrap() > 0);
    assert_eq!(names(&fixture.path("old")), ["duress.lock"]);
}

#[test]
fn oversized_input_is_refused_as_over_a_limit() {
    let fixture = Fixture::new();
    let long_header = layer(&[(GNULongName, "a", &"a".repeat(2 << 20)), (Regular, "a", "x")]);
    fs::write(fixture.path("outer.tar"), &long_header).unwrap();
    assert_eq!(crate::files::open(&fixture.path("outer.tar"), None).err().unwrap().kind(), crate::OVER_LIMIT);
    for layers in [vec![long_header], vec![layer(&[]); 257]] {
        fixture.write(&layers);
        assert_eq!(fixture.provide().unwrap_err().kind(), crate::OVER_LIMIT);
    }
}
