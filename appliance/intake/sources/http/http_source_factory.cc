// The configuration of `type = "http"` sources.

#include "appliance/intake/listener/listener_config.h"
#include "appliance/intake/source_type.h"
#include "appliance/intake/sources/http/http_sender.h"
#include "appliance/intake/sources/http/http_source.h"
#include "appliance/intake/sources/http/http_source_preview.h"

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
  HttpSourceFactory(ConfigTable& in, SourceConfig& source) {
    options_.name = source.name;
    read_listener_keys(in, options_.server, options_.token_file);
    source.listen = options_.server.listen;
    std::string subject;
    in.text("subject", subject, request_subject_rule);
    options_.subject = RequestSubject::parse(subject).value_or(RequestSubject());
    if (in.text("token_parameter", options_.token_parameter, token_parameter_rule) && !in.has("token_file"))
      in.warn("token_parameter", "is removed from requests but not checked; set token_file to require a token");
    in.flag("accept_get", options_.accept_get);
    in.flag("producers_retry", options_.producers_retry);
    source.producers_retry = options_.producers_retry;
    in.flag("relay", options_.relay);
    bool orders_by_path = false;
    in.flag("order_by_path", orders_by_path);
    source.relays = options_.relay && !orders_by_path;
    in.count("success_status", options_.success_status, 200, 204);
    enum class BodySplit : std::uint8_t { none, lines, influx };
    BodySplit split = BodySplit::none;
    in.choice<BodySplit>("split", split,
                         {{"none", BodySplit::none}, {"lines", BodySplit::lines}, {"influx", BodySplit::influx}});
    options_.split_lines = split != BodySplit::none;
    options_.speaks_influx = split == BodySplit::influx;
    source.encoding = options_.encoding = read_encoding_key(in, options_.split_lines);
    if (std::string pattern = options_.subject.pattern(); pattern != ">") source.subjects = {std::move(pattern)};
  }

  void validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                std::span<const SourceConfig> earlier, Findings& findings) const override {
    refuse_stream_sequence("HTTP", source, identities, findings);
    validate_listener(options_.server, source, earlier, findings);
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    check_listener_environment(options_.server, options_.token_file, lines, findings);
  }

  std::unique_ptr<Source> create(const SourceConfig& source, SpoolGate& /*gate*/) const override {
    HttpSourceOptions options = options_;
    options.on_conflict = source.on_conflict;
    options.identity_field = source.identity.field;
    return std::make_unique<HttpSource>(std::move(options));
  }

  SourceInput input() const override { return listener_input("http", options_.server); }
  Dependencies dependencies(const std::string& /*site*/) const override {
    return listener_dependencies(options_.server, options_.token_file);
  }
  Result<std::string> discover_subject() const override { return options_.subject.pattern(); }
  Result<void> preview(OutgoingMessage&& message, SourcePreview& into) const override {
    return preview_http_source(options_, std::move(message), into);
  }
  Result<std::unique_ptr<Sender>> create_sender() const override { return make_http_sender(options_); }
  std::string address() const override { return options_.server.listen.text(); }

 private:
  HttpSourceOptions options_;
};

std::unique_ptr<SourceFactory> parse_http_source(ConfigTable& in, SourceConfig& source) {
  return std::make_unique<HttpSourceFactory>(in, source);
}

}  // namespace

SourceType http_source_type() {
  return {"http", parse_http_source, IdentityRule{Strategy::request}};
}

}  // namespace holdfast
