// Real proxies on the loopback, with their default limits: nginx in front of servers, and tinyproxy with a login.
#pragma once

#include <fmt/format.h>
#include <unistd.h>

#include <fstream>
#include <string>
#include <vector>

#include "spool/base/check.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/free_port.h"
#include "tests/support/patience.h"
#include "tests/support/program.h"
#include "tests/support/servers/nginx_server.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

// Check why_no_nginx() first.
class ReverseProxy {
 public:
  // Passes /holdfast/ to the ports, in turn. `settings` are further directives of the server block.
  explicit ReverseProxy(const std::vector<int>& ports, const std::string& settings = "",
                        const CertificateAuthority::Pair& tls = {})
      : is_tls_(!tls.key.empty()) {
    std::ofstream file(directory_ / "nginx.conf");
    file << "daemon off; master_process off; pid pid; events { worker_connections 768; }\nhttp {\naccess_log access;\n";
    for (const char* kind : {"client_body", "proxy", "fastcgi", "uwsgi", "scgi"})
      file << fmt::format("{0}_temp_path {0};\n", kind);
    file << "upstream servers {\n";
    for (const int port : ports) file << fmt::format("server 127.0.0.1:{} max_fails=0;\n", port);
    file << fmt::format("}}\nserver {{\nlisten 127.0.0.1:{}{};\n{}\n", port_, is_tls_ ? " ssl" : "", settings);
    if (is_tls_) file << fmt::format("ssl_certificate {}; ssl_certificate_key {};\n", tls.certificate, tls.key);
    file << "location /holdfast/ { proxy_pass http://servers; }\n}\n}\n";
    file.close();
    const std::string log = directory_ / "log";
    program_.start({"/usr/sbin/nginx", "-p", directory_.path(), "-e", log, "-c", directory_ / "nginx.conf"},
                   {log, log});
    CHECK(eventually([&] { return !file_text(directory_ / "pid").empty(); }));  // written once it listens
  }

  int port() const { return port_; }
  std::string url() const { return fmt::format("{}://127.0.0.1:{}/holdfast", is_tls_ ? "https" : "http", port_); }
  std::string access_log() const { return file_text(directory_ / "access"); }

 private:
  const bool is_tls_;
  const TemporaryDirectory directory_;
  const int port_ = free_port();
  Program program_;
};

inline std::string why_no_tinyproxy() {
  return ::access("/usr/bin/tinyproxy", X_OK) == 0 ? "" : "tinyproxy is not installed (packaging/packages.sh, test)";
}

class ForwardProxy {
 public:
  ForwardProxy() {
    std::ofstream(login_file()) << "truck:secret\n";
    std::ofstream(directory_ / "conf") << fmt::format(
        "Port {}\nListen 127.0.0.1\nTimeout 600\nMaxClients 100\nLogLevel Info\nBasicAuth truck secret\n", port_);
    const std::string log = directory_ / "log";
    program_.start({"/usr/bin/tinyproxy", "-d", "-c", directory_ / "conf"}, {log, log});
    CHECK(eventually([&] { return file_text(log).find("Accepting connections") != std::string::npos; }));
  }

  int port() const { return port_; }
  std::string url() const { return fmt::format("http://127.0.0.1:{}", port_); }
  std::string login_file() const { return directory_ / "login"; }

 private:
  const TemporaryDirectory directory_;
  const int port_ = free_port();
  Program program_;
};

}  // namespace holdfast
