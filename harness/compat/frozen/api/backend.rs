//! The public API of `duress_backend` at release bdcf270, generated from rustdoc JSON. Never edit this file.

macro_rules! paths { ($($root:ident)::+) => { const _: () = {
{ use $($root)::+::{Backend, Captured, Error, ErrorKind, Exit, Family, Host, HostSpec, Image, Inside, Knocked, Lacking,
    Machines, Network, Options, Places, Process, ProcessId, ProcessSpec, ProcessState, Resource, Site, Size, Slowness,
    Watched, clocks, disks, links}; }
{ use $($root)::+::clocks::{Change, Clock, Clocks, Enough, Reading, State, Watch, Whose}; }
{ use $($root)::+::disks::{Call, Calls, Conditions, Counters, Disk, Disks, Flip, Loss, Syncs}; }
{ use $($root)::+::links::{ALL, Connection, Counters, Link, Links, Probed, Rule, Shape, Shots, Volley}; }
}; } }
paths!(duress_backend);
paths!(duress::backend);

members!([<This: duress_backend::Backend>()] <This as duress_backend::Backend>: name about takes lacks lacks_for_clocks
    check beyond enter prepare interrupted up);
shape!(duress_backend::Captured: It { frames, missed });
shape!(duress_backend::Error: It { kind, words });
call!((a0: impl std::string::ToString) { <duress_backend::Error>::failed(a0); });
call!((a0: impl std::string::ToString) { <duress_backend::Error>::gone(a0); });
shape!(duress_backend::ErrorKind: It::Gone, It::Lost, It::Failed, _);
shape!(duress_backend::Exit: It(_));
shape!(duress_backend::Family: It::Links, It::Frames, It::Processes, It::Clocks, It::Disks);
members!(<duress_backend::Family>: ALL);
shape!(duress_backend::HostSpec: It { name, node });
call!((a0: impl Into<String>) { <duress_backend::HostSpec>::new(a0); });
call!((a0: impl Into<String>) { <duress_backend::HostSpec>::node(a0); });
shape!(duress_backend::Image: It { host, image, build, names });
members!([<This: duress_backend::Inside>()] <This as duress_backend::Inside>: interrupt kill wait);
shape!(duress_backend::Knocked: It { tried, waiting });
shape!(duress_backend::Lacking: It { family, needs, why });
members!([<This: duress_backend::Machines>()] <This as duress_backend::Machines>: stand_still stands_still stood_still);
shape!(duress_backend::Network: It::Overlay, It::Host);
shape!(duress_backend::Options: It { seed, capture, directory, places, disks });
members!(<duress_backend::Options>: new);
shape!(duress_backend::Places: It { image, disk, ssh, network, keep_agent, clocks, size, images });
members!(<duress_backend::Places>: without_size without_machines without_images);
members!([<This: duress_backend::Process>()] <This as duress_backend::Process>: id take_control kill ask_to_end wait
    state cpu_time pause resume slow watch used limit limit_with_spare set_limit knock);
shape!(duress_backend::ProcessId: It(_));
shape!(duress_backend::ProcessSpec: It { program, args, env, log, control, working_dir, data_dir });
call!((a0: impl IntoIterator<Item = impl Into<std::ffi::OsString>>, a1: impl Into<std::path::PathBuf>) {
    <duress_backend::ProcessSpec>::this_program(a0, a1); });
call!((a0: impl Into<std::path::PathBuf>, a1: impl IntoIterator<Item = impl Into<std::ffi::OsString>>, a2: impl
    Into<std::path::PathBuf>) { <duress_backend::ProcessSpec>::program(a0, a1, a2); });
shape!(duress_backend::ProcessState: It::Running, It::Stopped, It::Gone, It::Unknown, _);
shape!(duress_backend::Resource: It::Memory, It::Descriptors);
members!([<This: duress_backend::Site>()] <This as duress_backend::Site>: address renumber answers spawn links clocks
    disks machines note captured is_whole mishaps cpu_time down);
shape!(duress_backend::Size: It { memory_mb, cpu_millis });
shape!(duress_backend::Slowness: It { share, slice });
shape!(duress_backend::Watched: It { stopped, used });
shape!(duress_backend::clocks::Change: It::Jump(_), It::Rate(_), It::Strobe { by, every }, It::Freeze, It::Reset);
shape!(duress_backend::clocks::Clock: It::Realtime, It::Monotonic, It::Boottime);
members!(<duress_backend::clocks::Clock>: ALL ascends);
members!([<This: duress_backend::clocks::Clocks>()] <This as duress_backend::clocks::Clocks>: whose skew read watch);
shape!(duress_backend::clocks::Enough: It { clock, span_ns, range_ns, reads });
shape!(duress_backend::clocks::Reading: It { clock, skewed, at_ns, ahead_ns, rate_ppm, reads });
shape!(duress_backend::clocks::State: It { replaced, clocks });
members!(<duress_backend::clocks::State>: of);
shape!(duress_backend::clocks::Watch: It { first, last, least, most });
members!(<duress_backend::clocks::Watch>: new look shows reads took range ppm);
shape!(duress_backend::clocks::Whose: It::Process, It::Machine);
shape!(duress_backend::disks::Calls: It { write, sync, durable, read, grow, quickest });
shape!(duress_backend::disks::Conditions: It { slow, full, read_only, read_error, syncs });
shape!(duress_backend::disks::Counters: It { reads, writes, syncs, slowed, no_space, read_only, reads_failed,
    syncs_failed, syncs_lied, bits_flipped, power_losses, bytes_lost, names_lost, bytes_torn, written_back });
members!(<duress_backend::disks::Counters>: and failed);
members!([<This: duress_backend::disks::Disk>()] <This as duress_backend::disks::Disk>: set counters is_damaged
    power_loss is_off wait_until_up flip mend plant planted byte probe unmount);
members!([<This: duress_backend::disks::Disks>()] <This as duress_backend::disks::Disks>: mount);
shape!(duress_backend::disks::Flip: It { path, offset, before, after, inode });
shape!(duress_backend::disks::Loss: It { bytes, names, torn });
shape!(duress_backend::disks::Syncs: It::Work, It::Fail, It::Lie);
members!([<This: duress_backend::links::Connection>()] <This as duress_backend::links::Connection>: see_reset carry);
shape!(duress_backend::links::Counters: It { frames, bytes, dropped, delayed, overflowed, failed, lost, reordered,
    duplicated, corrupted, shaped, tail_dropped, black_holed, reset, flapped });
members!(<duress_backend::links::Counters>: withheld);
members!([<This: duress_backend::links::Links>()] <This as duress_backend::links::Links>: set look probe volley
    connect);
shape!(duress_backend::links::Probed: It { link, latency });
shape!(duress_backend::links::Rule: It { drop, delay, jitter, shape, loss, reorder, reorder_by, duplicate, corrupt,
    corrupt_unnoticed, rate, black_hole, reset, flap });
members!(<duress_backend::links::Rule>: OPEN CUT delayed is_open and is_cut_at);
shape!(duress_backend::links::Shots: It { count, size, every, wait });
shape!(duress_backend::links::Volley: It { sent, latencies, copies, damaged, overtaken, took });
members!(<duress_backend::links::Volley>: arrived latency);
