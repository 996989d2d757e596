# An image with whiteouts, an opaque directory, links, owners and every setting that a run must honour.
FROM scratch
COPY root /
ENV PATH=/usr/bin:/usr/sbin GREETING="two words"
RUN printf 'root:x:0:0::/root:/bin/sh\napp:x:999:998::/srv:/bin/sh\n' >/etc/passwd && \
    printf 'root:x:0:\napp:x:998:\nextra:x:70:app\n' >/etc/group && chmod 1777 /tmp && \
    mkdir -p /srv/replaced /srv/gone/deep /srv/kept /data && echo old >/srv/replaced/old && echo old >/srv/deleted && \
    echo old >/srv/kept/file && echo seed >/data/seed && chown -R app:app /data /srv/kept && chmod 750 /data
RUN rm -r /srv/replaced /srv/gone /srv/deleted && mkdir -m 700 /srv/replaced && echo new >/srv/replaced/new && \
    ln /srv/replaced/new /srv/hard && ln -s /srv/hard /srv/soft && chown -h 5:6 /srv/soft /srv/hard && chmod 4751 /srv/hard
COPY probe.sh /
VOLUME /data
WORKDIR /srv/kept
USER app
ENTRYPOINT ["/probe.sh", "first"]
CMD ["second argument"]
