# Varnish 7 as a cache for Rushroom's Low-Latency HLS: a self-hosted CDN node, or a shield between a CDN and the edges.
#
#   varnishd -a :6081 -f /etc/varnish/rushroom.vcl -s malloc,1g
#
# Varnish coalesces concurrent requests for one URL, so an edge receives one request for each playlist update and part,
# however many viewers wait for it. Lifetimes come from the edge's Cache-Control header. Varnish stores playlists as
# the edge compressed them, and decompresses them for a client that does not accept gzip.
vcl 4.1;

# An edge, or the load balancer in front of the edges.
backend default {
    .host = "127.0.0.1";
    .port = "8080";
    .connect_timeout = 1s;
    # An edge holds a blocking request for up to 10 s, and up to 8 s longer during a failover.
    .first_byte_timeout = 20s;
}

sub vcl_recv {
    if (req.url !~ "^/hls/") {
        return (synth(404));
    }
    if (req.method != "GET" && req.method != "HEAD") {
        return (synth(405));
    }
    # HLS serves only public streams, and needs no credentials.
    unset req.http.Authorization;
    unset req.http.Cookie;

    # The cache key is the path and a playlist's blocking reload parameters. Other parameters would bypass the cache.
    set req.http.X-Query = "";
    if (req.url ~ "^[^?]*\.m3u8\?") {
        if (req.url ~ "[?&]_HLS_msn=") {
            set req.http.X-Query = regsub(req.url, "^.*[?&](_HLS_msn=[^&]*).*$", "&\1");
        }
        if (req.url ~ "[?&]_HLS_part=") {
            set req.http.X-Query = req.http.X-Query + regsub(req.url, "^.*[?&](_HLS_part=[^&]*).*$", "&\1");
        }
    }
    set req.url = regsub(req.url, "\?.*$", "") + regsub(req.http.X-Query, "^&", "?");
    unset req.http.X-Query;
    return (hash);
}

sub vcl_backend_response {
    # A load balancer reports the death of an edge as 502.
    if (beresp.status == 502 && bereq.retries < 2) {
        return (retry);
    }
    # A stale playlist would add delay.
    set beresp.grace = 0s;
    # A playlist without blocking parameters must be current (no-store), but concurrent requests can share one fetch.
    if (beresp.status == 200 && (beresp.ttl <= 0s || beresp.http.Cache-Control == "no-store")) {
        set beresp.ttl = 1ms;
        return (deliver);
    }
}

sub vcl_backend_error {
    # Some players stop at their first error, so a request that a dying edge held goes to another one.
    if (bereq.retries < 2) {
        return (retry);
    }
    # The waiting viewers share this 503. Otherwise each would try the unreachable edge in turn.
    set beresp.ttl = 1s;
    set beresp.grace = 0s;
    set beresp.http.Cache-Control = "no-store";
    # The player must be able to read the status.
    set beresp.http.Access-Control-Allow-Origin = "*";
    return (deliver);
}
