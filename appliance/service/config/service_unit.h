// The [Service] section of an installed systemd unit, with its drop-ins. It is read from the files, so it also works
// where systemd is not running, and sees LoadCredential=, which `systemctl show` cannot print. $SYSTEMD_UNIT_PATH
// replaces the search path, as it does for systemd. Changes nothing.
#pragma once

#include <sys/types.h>

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

inline constexpr const char* kDeviceUnit = "holdfast.service";
inline constexpr const char* kGatewayUnit = "holdfast-gateway.service";

class ServiceUnit {
 public:
  // Nothing if it is not installed.
  static std::optional<ServiceUnit> find(const std::string& name);
  // `texts`: the unit file, then its drop-ins.
  ServiceUnit(std::string name, const std::vector<std::string>& texts);

  const std::string& name() const { return name_; }
  // The last assignment; empty if there is none.
  std::string value(std::string_view key) const;
  // Whether the key is set, and not to a word for false.
  bool is_on(std::string_view key) const;
  // Of all assignments since the last empty one, without quotes.
  std::vector<std::string> words(std::string_view key) const;

  // Empty if ExecStart names none.
  std::string config_file() const;
  // The absolute path of ExecStart's --key-file; empty if it has none.
  std::string key_file() const;
  // The directories that systemd creates for the service and gives to its user.
  std::vector<std::string> state_directories() const;
  std::vector<std::string> runtime_directories() const;
  std::string credentials_directory() const { return "/run/credentials/" + name_; }
  // Empty unless the credential is loaded from a plain file.
  std::string credential_file(const std::string& credential) const;
  // What the unit sets, and systemd's own variables for its directories. A file that cannot be read adds nothing.
  std::map<std::string, std::string> environment() const;

 private:
  void read(const std::string& text);
  std::string expand_specifiers(std::string_view text) const;

  std::string name_;
  std::map<std::string, std::vector<std::string>, std::less<>> settings_;
};

// Of the two units above, those that are installed.
std::vector<ServiceUnit> installed_units();
// The one that is started with this file. A copy that `holdfast install` has staged counts too: it has the same name,
// in a hidden directory beside the unit's file.
std::optional<ServiceUnit> unit_that_runs(const std::string& config_file);

// The user of a unit, and a way for root to act as that user for a while. Threads: the process must have only one.

struct ServiceUser {
  std::string name, group_name;
  uid_t id = 0;
  gid_t group = 0;
  std::vector<gid_t> groups;  // all of them
};

// From User=, Group= and SupplementaryGroups=. Nothing if the user or the group does not exist.
std::optional<ServiceUser> user_of_unit(const ServiceUnit& unit);

// While it lives, the kernel decides on access to files as it would for that user, also in access(2).
// It applies to the calling thread, and to the threads that this starts meanwhile.
class ActingAsUser {
 public:
  explicit ActingAsUser(const ServiceUser& user);
  ~ActingAsUser();
  ActingAsUser(const ActingAsUser&) = delete;
  ActingAsUser& operator=(const ActingAsUser&) = delete;

  // False if the caller is neither that user nor able to become it. Nothing has changed then.
  bool succeeded() const { return succeeded_; }

 private:
  void restore();

  const uid_t real_user_;
  const gid_t real_group_, effective_group_;
  std::vector<gid_t> groups_;
  bool changed_ = false;
  bool succeeded_ = false;
};

}  // namespace holdfast
