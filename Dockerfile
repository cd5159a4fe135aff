# Builds fencelockd and fencelock, and copies them with their libraries into an empty image (docs/operations/containers.md).
# BASE is Debian 13 or 12.
ARG BASE=debian:13-slim
FROM $BASE AS build
WORKDIR /fencelock
COPY scripts/install-deps scripts/backports scripts/check-deps scripts/debian-mirror scripts/toolchains \
    scripts/without-services scripts/
# A dead source in BASE does not stop the build: the installation decides.
RUN apt-get update -q; DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends ca-certificates clang-19 && \
    scripts/install-deps
COPY . .
RUN CC=clang-19 meson setup /build -Dtests=false -Ddebug=false && ninja -C /build bin/fencelockd bin/fencelock
# The mount point of the data belongs to the default user and group 0, so that other users of this group can write, too.
RUN install -s -D -t /image/usr/bin /build/bin/fencelockd /build/bin/fencelock && \
    ldd /image/usr/bin/* | grep -o '/lib[^ ]*' | sort -u | xargs cp -L --parents -t /image && \
    install -D -m 644 /etc/ssl/certs/ca-certificates.crt /image/usr/lib/ssl/cert.pem && \
    install -D -m 644 LICENSE /image/usr/share/doc/fencelock/LICENSE && \
    install -d /image/etc /image/var/lib && echo 'hosts: files dns' >/image/etc/nsswitch.conf && \
    install -d -m 770 /volumes/fencelock
# The licences of the libraries, and their versions for vulnerability scanners. Debian's notices refer to the texts in
# common-licenses. libraft is linked statically, and on Debian 12 so is llhttp. If Meson built libraft, no package has its licence.
RUN install -D -m 644 -t /image/etc /etc/os-release && install -d /image/var/lib/dpkg/status.d && \
    cp -a /usr/share/common-licenses /image/usr/share && \
    { ldd /image/usr/bin/* | sed -n 's|.* => .*/\([^ ]*\) .*|*/\1|p'; echo /usr/share/ca-certificates; \
      find /usr/lib /usr/share -name libraft.a -o -path /usr/share/llhttp/llhttp.c; } | xargs dpkg -S | \
    cut -d : -f 1 | sort -u | \
    while read -r package; do \
        install -D -m 644 -t "/image/usr/share/doc/$package" "/usr/share/doc/$package/copyright" && \
        dpkg -s "$package" >"/image/var/lib/dpkg/status.d/$package" || exit; \
    done && \
    for built in /build/subprojects/raft-*; do \
        [ ! -d "$built" ] || install -D -m 644 -t "/image/usr/share/doc/${built##*/}" "subprojects/${built##*/}/LICENSE" || exit; \
    done

FROM scratch
LABEL org.opencontainers.image.title="Fencelock" \
      org.opencontainers.image.description="Distributed lock service with fencing tokens" \
      org.opencontainers.image.version="0.14.0" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /image /
COPY --from=build --chown=65532:0 /volumes /var/lib
# A configuration file overrides the three addresses, and fencelockd refuses a file with another directory.
ENV FENCELOCK_DIR=/var/lib/fencelock
ENV FENCELOCK_DEFAULT_LISTEN=*:3362 FENCELOCK_DEFAULT_PEER_LISTEN=*:3363 FENCELOCK_DEFAULT_HTTP_LISTEN=*:3364
EXPOSE 3362 3363 3364
USER 65532
ENTRYPOINT ["/usr/bin/fencelockd"]
