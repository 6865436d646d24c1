//! Reports when interfaces, addresses or routes may have changed. Does not know what has changed.

use std::{io, time::Duration};

use futures::{
    StreamExt,
    stream::{self, BoxStream},
};

/// The polling interval where the system does not report changes. Android does not report them to apps.
const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// Yields an item after each possible change. The stream never ends.
pub(crate) fn watch() -> BoxStream<'static, ()> {
    let reported = reported().unwrap_or_else(|error| {
        tracing::info!(%error, "the system does not report changes of its network; looking for them now and then");
        stream::empty().boxed()
    });
    // Polling takes over if the system's reports end, or never begin.
    let polled = stream::repeat(()).then(|()| tokio::time::sleep(POLL_INTERVAL));
    reported.chain(polled).boxed()
}

/// Listens to netlink, because `if-watch` reports neither a pulled cable nor a new route.
#[cfg(target_os = "linux")]
fn reported() -> io::Result<BoxStream<'static, ()>> {
    use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, netlink::SocketAddrNetlink, socket_with};
    /// `RTMGRP_LINK`, `_IPV4_IFADDR`, `_IPV4_ROUTE`, `_IPV6_IFADDR` and `_IPV6_ROUTE` of rtnetlink(7).
    const GROUPS: u32 = 0x1 | 0x10 | 0x40 | 0x100 | 0x400;
    let socket =
        socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)?;
    bind(&socket, &SocketAddrNetlink::new(0, GROUPS))?;

    // Only its `recv` is used, which works on any datagram socket.
    let socket = tokio::net::UdpSocket::from_std(socket.into())?;
    let changes = stream::unfold(socket, |socket| async {
        // Each read discards one message. `NOBUFS` means that messages were lost, which also signals a change.
        let is_open = match socket.recv(&mut [0; 1]).await {
            Ok(_) => true,
            Err(error) => rustix::io::Errno::from_io_error(&error) == Some(rustix::io::Errno::NOBUFS),
        };
        // Discards the other waiting messages, so that a burst counts as one change.
        while socket.try_recv(&mut [0; 1]).is_ok() {}
        is_open.then_some(((), socket))
    });
    Ok(changes.boxed())
}

#[cfg(not(target_os = "linux"))]
fn reported() -> io::Result<BoxStream<'static, ()>> {
    let changes = if_watch::tokio::IfWatcher::new()?;
    Ok(changes.take_while(|change| std::future::ready(change.is_ok())).map(drop).boxed())
}
