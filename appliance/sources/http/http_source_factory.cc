// The configuration of `type = "http"` sources.

#include "appliance/http/server_certificate.h"
#include "appliance/intake/source_type.h"
#include "appliance/sources/http/http_sender.h"
#include "appliance/sources/http/http_source.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

const char* request_subject_rule(std::string_view value) {
  if (RequestSubject::parse(value)) return nullptr;
  return "must be a subject like \"plant.{path}\", without wildcards or a leading '$'; {path} is the only variable";
}

const char* token_parameter_rule(std::string_view value) {
  constexpr std::size_t kLongestName = 64;
  return is_printable_word(value, kLongestName, "?&=#%") ? nullptr
                                                         : "must be the name of a query parameter, like \"key\"";
}

class HttpSourceFactory final : public SourceFactory {
 public:
  HttpSourceFactory(ConfigTable& in, SourceTraits& traits) {
    ServerOptions& server = options_.server;
    options_.name = traits.name;
    std::string listen, subject;
    in.text("listen", listen, listen_rule);
    server.listen = parse_listen_address(listen).value_or(server.listen);
    in.text("subject", subject, request_subject_rule);
    options_.subject = RequestSubject::parse(subject).value_or(RequestSubject());
    in.text("token_file", options_.token_file, path_rule);
    if (in.text("token_parameter", options_.token_parameter, token_parameter_rule) && !in.has("token_file"))
      in.warn("token_parameter", "is removed from requests but not checked; set token_file to require a token");
    in.flag("accept_get", options_.accept_get);
    in.count("success_status", options_.success_status, 200, 204);
    in.choice<bool>("split", options_.split_lines, {{"none", false}, {"lines", true}});
    in.text("tls_cert", server.tls_cert, path_rule);
    in.text("tls_key", server.tls_key, path_rule);
    in.bytes("max_body_bytes", server.max_body_bytes, kKiB, 128 * kMiB);
    in.count("max_connections", server.max_connections, 1, 10'000);
    in.duration("timeout", server.timeout, std::chrono::seconds(1), std::chrono::minutes(10));

    bool anonymous = false;
    in.flag("anonymous", anonymous);
    if (anonymous && in.has("token_file"))
      in.complain("anonymous", "conflicts with token_file; keep one", "token_file");
    if (!anonymous && !in.has("token_file") && !server.listen.is_loopback())
      in.complain("token_file", "is missing, and other hosts can reach this address; set it, or set anonymous = true",
                  "listen");
    if (std::string pattern = options_.subject.pattern(); pattern != ">") traits.subjects = {std::move(pattern)};
  }

  void validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                std::span<const SourceConfig> earlier, Findings& findings) const override {
    check_tls_pair(source.lines, options_.server.tls_cert, options_.server.tls_key, findings);
    for (const auto& [rule, lines] : identities) {
      if (rule.strategy != Strategy::stream_sequence) continue;
      findings.error(
          lines, "identity",
          "cannot be \"stream_sequence\": HTTP source \"" + source.name + "\" has no stream; remove the key");
    }
    for (const SourceConfig& other : earlier) {
      const auto address = other.factory->listen_address();
      if (!address || !address->overlaps(options_.server.listen)) continue;
      findings.error(
          source.lines, "listen",
          "is also used by source \"" + other.name + "\"; choose another port" + other.lines.elsewhere("listen"));
    }
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    const ServerOptions& server = options_.server;
    if (check_file(options_.token_file, "token_file", lines, findings)) {
      if (const auto tokens = read_tokens(options_.token_file); !tokens)
        findings.error(lines, "token_file", tokens.error().text);
    }
    const bool has_cert = check_file(server.tls_cert, "tls_cert", lines, findings);
    if (check_file(server.tls_key, "tls_key", lines, findings) && has_cert) {
      if (const auto loaded = load_server_certificate(server.tls_cert, server.tls_key); !loaded)
        findings.error(lines, "tls_cert", loaded.error().text);
    }
  }

  std::unique_ptr<Source> create(const SourceConfig& source, Spool& /*spool*/) const override {
    HttpSourceOptions options = options_;
    options.on_conflict = source.on_conflict;
    options.identity_field = source.identity.field;
    return std::make_unique<HttpSource>(std::move(options));
  }

  Result<std::string> discover_subject() const override { return options_.subject.pattern(); }
  Result<std::unique_ptr<Sender>> create_sender() const override { return make_http_sender(options_); }
  std::optional<ListenAddress> listen_address() const override { return options_.server.listen; }

 private:
  HttpSourceOptions options_;
};

std::unique_ptr<SourceFactory> parse_http_source(ConfigTable& in, SourceTraits& traits) {
  return std::make_unique<HttpSourceFactory>(in, traits);
}

}  // namespace

SourceType http_source_type() {
  return {"http", parse_http_source, IdentityRule{Strategy::request}};
}

}  // namespace holdfast
