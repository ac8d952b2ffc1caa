#include "appliance/cli/setup/add/add_expect.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/base/quoting.h"
#include "appliance/cli/setup/init_config.h"
#include "appliance/service/notify/notify_settings.h"
#include "appliance/service/subjects/subject_watch.h"
#include "forwarder/clients/mqtt/typed_pattern.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

Result<Expectation> expectation_of(const AddOptions& add) {
  const InitOptions& options = add.init;
  if (options.subjects.empty())
    return Error{ErrorKind::invalid, "--expect-every needs a new source, or --subjects for those to watch"};
  if (!options.to.empty() || !options.gateway.empty() || !options.table.empty() || !options.ignore.empty() ||
      options.notify || options.heartbeat || !add.name.empty() || !add.replace.empty())
    return Error{ErrorKind::invalid, "--expect-every with --subjects takes no other addition; add one at a time"};
  Expectation wanted{{}, parse_duration(options.expect_every).value_or(Nanoseconds(0))};
  if (wanted.every < std::chrono::seconds(1) || wanted.every > std::chrono::days(365))
    return Error{ErrorKind::invalid, "--expect-every must be a time from 1s to 365d, such as 15m"};
  for (const std::string& typed : options.subjects) {
    const std::vector<std::string> patterns = patterns_of_typed(typed);
    if (patterns.empty()) return Error{ErrorKind::invalid, std::string("--subjects ") + kTypedPatternRule};
    if (patterns.size() > 1 && patterns.back() == typed)
      return Error{ErrorKind::invalid,
                   fmt::format("--subjects {} may be an MQTT topic or a subject. For the topic, give {}; "
                               "for the subject, write the [[expect]] into the file",
                               typed, patterns.front())};
    wanted.subjects.push_back(patterns.front());  // a/# also matches the topic a, which must not be expected
  }
  return wanted;
}

// What the new [[expect]] cannot see.
std::string limits_of_watch(const Config& config, const Expectation& wanted) {
  if (config.takes_custody)
    return "If all of a site's sensors stop, a gateway learns it only after a day. With this command on a device, the "
           "device reports it at once.\n";
  std::string text;
  for (const SourceConfig& source : config.sources) {
    if (source.names_files &&
        std::ranges::any_of(wanted.subjects, [&](const std::string& one) { return source.may_produce(one); }))
      text += fmt::format(
          "All files of source {} have one subject, so one logger that stops among several raises no alert. "
          "To watch each, give it a source of its own.\n",
          source.name);
  }
  return text;
}

}  // namespace

bool asks_for_expectation(const AddOptions& options) {
  const InitOptions& init = options.init;
  return !init.expect_every.empty() && init.from.empty() && init.listen.empty();
}

Result<Addition> add_expectation(const AddOptions& options, const ExistingConfig& existing, ConfigDocument& document) {
  const auto wanted = expectation_of(options);
  if (!wanted) return wanted.error();
  Addition addition;
  addition.plan.directory = existing.directory;
  const std::string every = config_string(options.init.expect_every);
  addition.lines = fmt::format("\n[[expect]]\nsubjects = {}\nevery = {}\n", string_list(wanted->subjects), every);
  addition.summary = fmt::format("A subject that matches {} raises an alert if it is silent for {}.\n",
                                 join_each(wanted->subjects, " or "), options.init.expect_every);
  addition.summary += "The status page, which has no login, names these subjects, except relayed paths.\n";
  addition.summary += limits_of_watch(existing.config, *wanted);
  if (notify_settings(existing.config) == nullptr)
    addition.summary += "To get a message then, run `holdfast add --notify URL`.\n";

  // The first entry that matches applies, so a narrower one goes before a wider one.
  const auto covers_some = [&](const Expectation& known) {
    return std::ranges::any_of(known.subjects, [&](const std::string& wide) {
      return std::ranges::any_of(wanted->subjects, [&](const std::string& one) { return pattern_covers(wide, one); });
    });
  };
  const Expectations known = expectations_of(existing.config);
  const std::vector<const ConfigDocument::Section*> sections = document.sections("expect");
  const auto same = std::ranges::find(known, wanted->subjects, &Expectation::subjects);
  const auto wider = std::ranges::find_if(known, covers_some);
  const auto section_of = [&](auto place) { return sections[static_cast<std::size_t>(place - known.begin())]; };
  if (same != known.end() && same->every == wanted->every) return addition;
  if (document.is_inline("expect") || sections.size() != known.size()) {
    addition.obstacle = "`expect` is not written as [[expect]] sections";
  } else if (same != known.end()) {
    document.replace(section_of(same)->find("every")->written_value, every);
  } else if (wider != known.end()) {
    document.insert_before(*section_of(wider), addition.lines);
  } else {
    document.append(addition.lines);
  }
  return addition;
}

}  // namespace holdfast
