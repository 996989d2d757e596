# nginx with two worker processes on a dual-stack socket. WebDAV stores each register in a file, behind a proxy.
target:
  kind: exec
  nodes: 1
  root: false
  command: [/usr/sbin/nginx, -p, "{data}", -e, stderr, -c, "{files}/nginx.conf"]
  files:
    nginx.conf: |
      daemon off;
      worker_processes 2;
      pid nginx.pid;
      error_log stderr notice;
      events {}
      http {
        access_log off;
        sendfile on;
        client_body_temp_path body;
        proxy_temp_path temp;
        fastcgi_temp_path temp;
        scgi_temp_path temp;
        uwsgi_temp_path temp;
        server {
          listen [::]:8000 ipv6only=off;
          location / { proxy_pass http://127.0.0.1:8001; }
        }
        server {
          listen 127.0.0.1:8001 reuseport;
          root .;
          dav_methods PUT;
        }
      }
  port: 8000
  client:
    http:
      read: {request: "GET /{key}", value: body}
      write: {request: "PUT /{key}", body: "{value}"}
workload: {kind: register, rate: 20}
duration: 3s
faults: [{at: 500ms, duration: 500ms, kill: n1}, {at: 1500ms, duration: 500ms, partition: {links: [[c1, n1]]}}]
