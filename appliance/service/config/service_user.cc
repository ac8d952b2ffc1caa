#include "appliance/service/config/service_user.h"

#include <grp.h>
#include <pwd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "crypto/text.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr int kMostServiceGroups = 1024;  // far more than a service has

// The C library's functions apply to every thread, and so wait for one that hangs in a network share.
#ifdef SYS_setresuid32
constexpr long kSetGroups = SYS_setgroups32, kSetGroupIds = SYS_setregid32, kSetUserIds = SYS_setresuid32;
#else
constexpr long kSetGroups = SYS_setgroups, kSetGroupIds = SYS_setregid, kSetUserIds = SYS_setresuid;
#endif

const group* find_unit_group(const std::string& name) {
  const auto number = parse_decimal<gid_t>(name);
  return number ? ::getgrgid(*number) : ::getgrnam(name.c_str());
}

}  // namespace

std::optional<ServiceUser> user_of_unit(const ServiceUnit& unit) {
  const std::string named = unit.value("User");
  const auto number = parse_decimal<uid_t>(named);
  const passwd* account = number || named.empty() ? ::getpwuid(number.value_or(0)) : ::getpwnam(named.c_str());
  if (account == nullptr) return std::nullopt;
  ServiceUser user{account->pw_name, "", account->pw_uid, account->pw_gid, std::vector<gid_t>(kMostServiceGroups)};
  const std::string named_group = unit.value("Group");
  const group* primary = named_group.empty() ? ::getgrgid(user.group) : find_unit_group(named_group);
  if (primary == nullptr) return std::nullopt;
  user.group = primary->gr_gid;
  user.group_name = primary->gr_name;

  int count = kMostServiceGroups;
  (void)::getgrouplist(user.name.c_str(), user.group, user.groups.data(), &count);
  user.groups.resize(static_cast<std::size_t>(std::clamp(count, 0, kMostServiceGroups)));
  for (const std::string& name : unit.words("SupplementaryGroups")) {
    if (const group* further = find_unit_group(name)) user.groups.push_back(further->gr_gid);
  }
  return user;
}

// The saved user id stays root's, which allows the way back.
ActingAsUser::ActingAsUser(const ServiceUser& user)
    : real_user_(::getuid()), real_group_(::getgid()), effective_group_(::getegid()) {
  succeeded_ = ::geteuid() == user.id;
  if (succeeded_ || ::geteuid() != 0) return;
  const int count = std::max(::getgroups(0, nullptr), 0);
  groups_.resize(static_cast<std::size_t>(count));
  if (::getgroups(count, groups_.data()) != count) return;
  changed_ = ::syscall(kSetGroups, user.groups.size(), user.groups.data()) == 0;
  succeeded_ = changed_ && ::syscall(kSetGroupIds, user.group, user.group) == 0 &&
               ::syscall(kSetUserIds, user.id, user.id, 0) == 0;
  if (!succeeded_) restore();
}

ActingAsUser::~ActingAsUser() {
  restore();
}

void ActingAsUser::restore() {
  if (!std::exchange(changed_, false)) return;
  const bool restored = ::syscall(kSetUserIds, real_user_, 0, 0) == 0 &&
                        ::syscall(kSetGroupIds, real_group_, effective_group_) == 0 &&
                        ::syscall(kSetGroups, groups_.size(), groups_.data()) == 0;
  CHECK(restored);
}

}  // namespace holdfast
