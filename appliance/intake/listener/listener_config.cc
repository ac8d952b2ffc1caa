#include "appliance/intake/listener/listener_config.h"

#include "appliance/base/http/certificate_watch.h"
#include "appliance/intake/listener/token_file.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {

void read_listener_keys(ConfigTable& in, ServerOptions& server, std::string& token_file) {
  std::string listen;
  in.text("listen", listen, listen_rule);
  server.listen = parse_listen_address(listen).value_or(server.listen);
  in.text("token_file", token_file, path_rule);
  in.text("tls_cert", server.tls_cert, path_rule);
  in.text("tls_key", server.tls_key, path_rule);
  in.bytes("max_body_bytes", server.max_body_bytes, kKiB, 128 * kMiB);
  in.count("max_connections", server.max_connections, 1, 10'000);
  in.duration("timeout", server.timeout, std::chrono::seconds(1), std::chrono::minutes(10));

  bool anonymous = false;
  in.flag("anonymous", anonymous);
  if (anonymous && in.has("token_file")) in.complain("anonymous", "conflicts with token_file; keep one", "token_file");
  if (!anonymous && !in.has("token_file") && !server.listen.is_loopback())
    in.complain("token_file", "is missing, and other hosts can reach this address; set it, or set anonymous = true",
                "listen");
}

void validate_listener(const ServerOptions& server, const SourceConfig& source, std::span<const SourceConfig> earlier,
                       Findings& findings) {
  check_tls_pair(source.lines, server.tls_cert, server.tls_key, findings);
  for (const SourceConfig& other : earlier) {
    const auto address = other.listen;
    if (!address || !address->overlaps(server.listen)) continue;
    findings.error(
        source.lines, "listen",
        "is also used by source \"" + other.name + "\"; choose another port" + other.lines.elsewhere("listen"));
  }
}

void check_listener_environment(const ServerOptions& server, const std::string& token_file, const KeyLines& lines,
                                Findings& findings) {
  if (check_file(token_file, "token_file", lines, findings)) {
    if (const auto tokens = read_tokens(token_file); !tokens) findings.error(lines, "token_file", tokens.error().text);
  }
  check_listener_certificate(server.tls_cert, server.tls_key, lines, findings);
}

void check_listener_certificate(const std::string& cert, const std::string& key, const KeyLines& lines,
                                Findings& findings) {
  const bool has_cert = check_file(cert, "tls_cert", lines, findings);
  if (!check_file(key, "tls_key", lines, findings) || !has_cert) return;
  if (const auto loaded = load_server_certificate(cert, key); !loaded)
    findings.error(lines, "tls_cert", loaded.error().text);
  if (const auto alert = CertificateWatch(cert, key).alert())
    findings.warning(lines, "tls_cert", alert->problem + "; " + alert->action);
}

SourceInput listener_input(const char* kind, const ServerOptions& server) {
  return {kind, std::to_string(server.listen.port), server.listen.host};
}

SourceFactory::Dependencies listener_dependencies(const ServerOptions& server, const std::string& token_file) {
  return {token_file + '\n' + server.tls_cert + '\n' + server.tls_key};
}

void refuse_stream_sequence(const std::string& kind, const SourceConfig& source,
                            std::span<const AppliedIdentity> identities, Findings& findings) {
  for (const auto& [rule, lines] : identities) {
    if (rule.strategy != Strategy::stream_sequence) continue;
    findings.error(
        lines, "identity",
        "cannot be \"stream_sequence\": " + kind + " source \"" + source.name + "\" has no stream; remove the key");
  }
}

}  // namespace holdfast
