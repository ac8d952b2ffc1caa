// The user of a unit, and a way for root to act as that user for a while. Threads: the process must have only one.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "appliance/service/config/service_unit.h"

namespace holdfast {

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
