#include "appliance/cli/setup/init_streams.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "appliance/cli/setup/stream_admin.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

// An HTTP source accepts any subject, but no stream can take them all. A common prefix solves that.
constexpr const char* kCatchAllPrefix = "holdfast.";
constexpr const char* kCatchAllPattern = "holdfast.>";
constexpr const char* kExampleSubject = "pump.7";
constexpr const char* kExamplePattern = "pump.>";
// A record whose confirmation was lost is sent again, possibly after an outage.
constexpr Nanoseconds kHubDuplicateWindow = std::chrono::hours(24);

std::string example_of(std::string_view pattern) {
  std::string subject;
  for (const char c : pattern) subject += c == '*' || c == '>' ? std::string("test") : std::string(1, c);
  return subject;
}

// "pump.>" becomes PUMP.
std::string stream_name_for(std::string_view pattern) {
  std::string name(pattern.substr(0, pattern.find('.')));
  for (char& c : name) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  return valid_api_name(name) ? name : "HOLDFAST";
}

// Not a key-value bucket, an object store or the state of the MQTT listener.
bool is_message_stream(const StreamSettings& stream) {
  return !stream.subjects.empty() && !stream.subjects.front().starts_with('$') &&
         valid_pattern(stream.subjects.front()) && valid_api_name(stream.id.name);
}

bool has_subject(const std::vector<StreamSettings>& streams, std::string_view pattern) {
  return std::ranges::any_of(streams,
                             [&](const auto& stream) { return std::ranges::count(stream.subjects, pattern) > 0; });
}

Error stream_refused(const ServerUrl& server, const std::string& stream, const Error& cause) {
  return {ErrorKind::io,
          fmt::format("cannot create stream {} on {}: {}. Check that JetStream is enabled, that the user "
                      "may manage streams, and that no other stream takes the same subjects",
                      stream, server.address, cause.text),
          cause.code};
}

class Surveyor {
 public:
  Surveyor(const InitOptions& options, const InitPlan& plan, const Ask& ask)
      : options_(options), plan_(plan), ask_(ask), subjects_(options.subjects) {
    survey_.subject_prefix = plan.subject_prefix;
  }

  Result<StreamSurvey> run() {
    if (plan_.from && plan_.reads_nats()) {
      HOLDFAST_TRY(survey_source(*plan_.from));
      survey_.source_subjects = subjects_;
    }
    const std::vector<std::string> produced = plan_.source_subjects();
    const auto has_fixed_start = [](const std::string& pattern) { return pattern.find_first_of("*>") != 0; };
    if (subjects_.empty() && std::ranges::all_of(produced, has_fixed_start)) subjects_ = produced;
    if (plan_.to && plan_.delivers_to_nats()) HOLDFAST_TRY(survey_target(*plan_.to));
    // It must pass whether the hub allows all subjects or, as in the manual, 'telemetry.>'.
    const char* fallback = plan_.gateway ? "telemetry.pump.7" : kExampleSubject;
    survey_.example_subject = subjects_.empty() ? fallback : example_of(subjects_.front());
    if (!produced.empty() && !any_pattern_matches(produced, survey_.example_subject))
      survey_.example_subject = example_of(produced.front());
    return std::move(survey_);
  }

 private:
  Result<void> survey_source(const ServerUrl& server) {
    const auto found = find_stream(server, plan_.stream);
    if (subjects_.empty()) {
      subjects_ = {in_lower_case(plan_.stream) + ".>"};
    }
    StreamRequest request;
    request.name = plan_.stream;
    request.subjects = subjects_;
    request.retention = "workqueue";
    if (!found) return note_unknown(server, request, found.error());
    const auto sessions = find_stream(server, "$MQTT_sess");  // the server creates it for its first MQTT client
    survey_.source_has_mqtt_clients = sessions.ok() && sessions->has_value();
    const std::optional<StreamSettings>& stream = *found;
    survey_.source_is_work_queue = !stream || stream->retention == request.retention;
    if (!stream) {
      offer(server, request);
    } else if (!stream->subjects.empty() && std::ranges::all_of(stream->subjects, valid_pattern)) {
      subjects_ = stream->subjects;
    }
    return {};
  }

  Result<void> survey_target(const ServerUrl& server) {
    const auto listed = list_streams(server);
    const std::vector<StreamSettings> streams = listed ? *listed : std::vector<StreamSettings>();
    if (subjects_.empty() && !has_subject(streams, ">")) {
      const auto existing = std::ranges::find_if(streams, is_message_stream);
      if (options_.create_stream || has_subject(streams, kCatchAllPattern)) {
        survey_.subject_prefix = kCatchAllPrefix;
      } else if (existing != streams.end()) {
        subjects_ = existing->subjects;
      } else if (listed && offer_catch_all(server, streams)) {
        return {};
      }
    }
    if (subjects_.empty() && survey_.subject_prefix.empty()) subjects_ = {kExamplePattern};
    const StreamRequest request = uncovered(subjects_.empty() ? std::vector<std::string>{">"} : subjects_, streams);
    if (!listed) return note_unknown(server, request, listed.error());
    if (request.subjects.empty()) return {};
    if (declined_) {
      survey_.missing.push_back({server, request, false, ""});
    } else {
      offer(server, request);
    }
    return {};
  }

  bool offer_catch_all(const ServerUrl& server, const std::vector<StreamSettings>& streams) {
    const StreamRequest request = uncovered({kCatchAllPattern}, streams);
    declined_ = !wants(server, request);
    if (declined_) return false;
    survey_.subject_prefix = kCatchAllPrefix;
    survey_.missing.push_back({server, request, true, ""});
    return true;
  }

  static const StreamSettings* stream_for(std::string_view pattern, const std::vector<StreamSettings>& streams) {
    const auto found = std::ranges::find_if(streams, [&](const StreamSettings& stream) {
      return std::ranges::any_of(stream.subjects, [&](const auto& own) { return patterns_overlap(own, pattern); });
    });
    return found == streams.end() ? nullptr : &*found;
  }

  // A target stream for those `patterns` that none of `streams` takes. Also notes where the first pattern arrives.
  StreamRequest uncovered(const std::vector<std::string>& patterns, const std::vector<StreamSettings>& streams) {
    StreamRequest request;
    request.duplicate_window = kHubDuplicateWindow;
    for (const std::string& pattern : patterns) {
      const std::string published = survey_.subject_prefix + pattern;
      if (stream_for(published, streams) == nullptr) request.subjects.push_back(published);
    }
    const std::string first = survey_.subject_prefix + patterns.front();
    const std::string base =
        plan_.reads_nats() && survey_.subject_prefix.empty() ? plan_.stream : stream_name_for(first);
    request.name = base;
    const auto is_taken = [&](const StreamSettings& stream) { return stream.id.name == request.name; };
    for (int number = 2; std::ranges::any_of(streams, is_taken); ++number)
      request.name = fmt::format("{}_{}", base, number);
    const StreamSettings* existing = stream_for(first, streams);
    survey_.target_stream = existing != nullptr && valid_api_name(existing->id.name) ? existing->id.name : request.name;
    return request;
  }

  bool wants(const ServerUrl& server, const StreamRequest& request) const {
    const std::string question = fmt::format("Create the stream {} for {} on {}?", request.name,
                                             fmt::join(request.subjects, ", "), server.address);
    return options_.create_stream || ask_yes_or_no(ask_, question, true);
  }

  void offer(const ServerUrl& server, const StreamRequest& request) {
    survey_.missing.push_back({server, request, wants(server, request), ""});
  }

  Result<void> note_unknown(const ServerUrl& server, const StreamRequest& request, const Error& error) {
    if (options_.create_stream && error.kind != ErrorKind::unavailable)
      return stream_refused(server, request.name, error);
    survey_.missing.push_back({server, request, false, error.text});
    return {};
  }

  const InitOptions& options_;
  const InitPlan& plan_;
  const Ask& ask_;
  std::vector<std::string> subjects_;  // that producers use; empty: unknown
  bool declined_ = false;              // a stream at the target
  StreamSurvey survey_;
};

}  // namespace

Result<void> create_streams(StreamSurvey& survey) {
  for (MissingStream& stream : survey.missing) {
    if (!stream.create) continue;
    const auto created = create_stream(stream.server, stream.request);
    if (created) continue;
    if (created.error().kind != ErrorKind::unavailable)
      return stream_refused(stream.server, stream.request.name, created.error());
    stream.create = false;
    stream.doubt = created.error().text;
  }
  return {};
}

Result<StreamSurvey> survey_streams(const InitOptions& options, const InitPlan& plan, const Ask& ask) {
  return Surveyor(options, plan, ask).run();
}

}  // namespace holdfast
