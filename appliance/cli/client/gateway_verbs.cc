// `status`, `target list`, `reload`, `alert clear` and `check` with a gateway's configuration.

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <sstream>

#include "appliance/base/exit_code.h"
#include "appliance/cli/client/clear_balance.h"
#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/cli/client/session.h"
#include "appliance/gateway/balance/site_losses.h"
#include "appliance/gateway/outbox/outbox_summary.h"
#include "appliance/gateway/refill/request_views.h"
#include "appliance/gateway/service/gateway_check.h"
#include "appliance/gateway/status/gateway_losses.h"
#include "appliance/service/config/config_sections.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/status/status_answer.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/console.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kGatewayAnswerLimit = std::chrono::minutes(1);

bool has_section_line(const std::string& text, std::string_view heading) {
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::erase_if(line, [](char c) { return c == ' ' || c == '\t'; });
    if (line.starts_with(heading)) return true;
  }
  return false;
}

Json stopped_gateway_status(const GatewayConfig& config, const std::string& file) {
  const auto fields = [](const TargetConfig& target) {
    return Json::Fields{{"name", target.name},
                        {"type", target.type},
                        {"configured", true},
                        {"required", target.required},
                        {"state", "stopped"}};
  };
  return Json::Fields{{"running", false},
                      {"gateway", true},
                      {"custody", false},
                      {"health", "attention"},
                      {"good", false},
                      {"on_hold", false},
                      {"attention", alerts_answer(GatewayLosses(config.state_dir, file).stored(), Nanoseconds(0))},
                      {"site", config.appliance.site},
                      {"targets", json_list(config.targets, fields)}};
}

// Prints the errors. It claims no writer's name, which a starting gateway may be about to take.
std::optional<GatewayConfig> config_of_stopped_gateway(const std::string& file) {
  const auto text = read_config_text(file);
  LoadedGatewayConfig loaded = text ? parse_gateway_config(text->text, text->directory, {}) : load_gateway_config(file);
  tell_errors(file, {{}, loaded.errors, {}, loaded.errors_left_out});
  return loaded.ok() ? std::optional(std::move(loaded.config)) : std::nullopt;
}

}  // namespace

std::optional<std::string> find_gateway_socket(const std::string& file) {
  std::string socket = default_gateway_socket(file);
  const auto text = read_config_text(file);
  if (text && text->text.size() <= kMaxConfigBytes) {
    bool is_gateway = false, is_device = false;
    ControlConfig control{socket, {}};
    Findings ignored;
    const auto look = [&](ConfigTable& top) {
      is_gateway = top.lines().keys.contains("gateway");
      is_device = top.lines().keys.contains("spool");
      top.section("control", false, [&](ConfigTable& in) { read_control(in, control); });
    };
    const bool is_toml = !ConfigTable::parse(text->text, ignored, look, text->directory);
    if (is_gateway) return control.socket;
    if (is_device) return std::nullopt;
    if (!is_toml && has_section_line(text->text, "[gateway")) {
      if (!has_section_line(text->text, "[control")) return socket;
      const auto named = find_control_socket(text->text + "\n# site\n", file);
      return named && *named != ControlConfig().socket ? *named : socket;
    }
  }
  return ::access(socket.c_str(), F_OK) == 0 ? std::optional(std::move(socket)) : std::nullopt;
}

Result<Json> ask_gateway(const std::string& file, const std::string& socket, const std::string& command) {
  Result<Json> status = ask_once(socket, "status", Json(), kGatewayAnswerLimit);
  if (!status && status.error().kind == ErrorKind::not_found) {
    const auto config = config_of_stopped_gateway(file);
    if (!config) return Error{ErrorKind::invalid, "the gateway is not running, and its configuration has errors"};
    status = stopped_gateway_status(*config, file);
  }
  if (!status || find_command(command).form == AnswerForm::status) return status;
  return Json(Json::Fields{{"running", (*status)["running"]}, {"targets", (*status)["targets"]}});
}

int reload_gateway(const CommonOptions& options, const std::string& socket) {
  const auto answer = ask_once(socket, "reload", Json(), kGatewayAnswerLimit);
  if (!answer && answer.error().kind == ErrorKind::not_found) {
    if (!config_of_stopped_gateway(options.config))
      return fail({ErrorKind::invalid, "nothing was reloaded"}, kExitUsage);
    say(fmt::format("holdfast: the gateway is not running (no answer at {}); start it to apply the configuration",
                    socket));
    return kExitTemporary;
  }
  return print_reload_answer(options, answer);
}

// A gateway has the losses of its sites in the fleet view. One with a spool also has a device's loss alerts.
int clear_at_gateway(const CommonOptions& options, const std::string& command, const Json& arguments) {
  const auto config = config_of_stopped_gateway(options.config);
  if (!config) return kExitUsage;
  const std::string &code = arguments["code"].text(), &site = arguments["site"].text();
  const bool is_outbox_alert = code == kOutboxDamaged || code == kOutboxUndelivered;
  const bool is_refill_alert = code == kSiteRefillIncomplete;
  const bool in_view = arguments["code"].is_null() || is_balance_alert(code);
  const bool in_spool =
      config->takes_custody && arguments["site"].is_null() && !is_balance_alert(code) && !is_outbox_alert;
  std::vector<std::string_view> codes(kLossGroupAlerts.begin(), kLossGroupAlerts.end());
  codes.insert(codes.end(), {kOutboxDamaged, kOutboxUndelivered, kSiteRefillIncomplete});
  if ((!in_view && !in_spool && !is_outbox_alert && !is_refill_alert) || (!arguments["site"].is_null() && site.empty()))
    return fail(
        {ErrorKind::invalid, fmt::format("nothing was cleared; name a site of `holdfast fleet`, or one of the codes {}",
                                         fmt::join(codes, ", "))},
        kExitUsage);
  Result<Json::List> cleared = in_view ? clear_balance(*config, code, site) : Json::List();
  // Other alerts can be cleared without access to the state directory.
  const bool in_refills =
      is_refill_alert || (arguments["code"].is_null() && ::access(config->state_dir.c_str(), X_OK) == 0);
  const bool may_be_former_site = !cleared && cleared.error().kind == ErrorKind::invalid && !site.empty();
  if (in_refills && (cleared || may_be_former_site)) {
    const auto ended = clear_incomplete_refills(config->state_dir, site);
    if (!ended) return fail(ended.error(), exit_code(ended.error()));
    if (!cleared && !ended->empty()) cleared = Json::List();
    if (cleared) std::ranges::copy(alerts_answer(*ended, Nanoseconds(0)).list(), std::back_inserter(*cleared));
  }
  if (!cleared) return fail(cleared.error(), exit_code(cleared.error()));
  if (arguments["code"].is_null() || is_outbox_alert) {
    const auto ended = clear_outbox_alerts(config->state_dir, code, site);
    if (!ended) return fail(ended.error(), exit_code(ended.error()));
    std::ranges::copy(alerts_answer(*ended, Nanoseconds(0)).list(), std::back_inserter(*cleared));
  }
  const auto print = [&] { return print_answer(options, command, Json::Fields{{"cleared", *cleared}}); };
  if (!in_spool) return print();
  return with_respondent(options, [&](Respondent& respondent, const Config&) {
    const auto answer = respondent.ask(command, arguments);
    if (!answer) return fail(answer.error(), exit_code(answer.error()));
    if (!respondent.is_running()) note_offline(command, arguments, *answer);
    std::ranges::copy((*answer)["cleared"].list(), std::back_inserter(*cleared));
    return print();
  });
}

std::size_t check_gateway_files(const AnyConfig& loaded, Findings& findings) {
  loaded.gateway->key = loaded.config.key;  // an option or the unit may have replaced it
  return check_gateway_environment(*loaded.gateway, findings);
}

}  // namespace holdfast
