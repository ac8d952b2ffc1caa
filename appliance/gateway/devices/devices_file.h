// Changes the devices file for `holdfast gateway add`, `subjects`, `remove` and `accept`. Other lines, the encoding and
// the kind of line ends are kept. The file is locked for as long as the object exists, and nothing is written before
// save().
//
// Errors: `invalid` for a bad argument, `exists` for a key or site that is taken, `not_found`, or those of LockedFile.
#pragma once

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/locked_file.h"
#include "appliance/gateway/devices/device_table.h"
#include "spool/base/text_encoding.h"

namespace holdfast {

// Whether a command may enrol a device under this site.
Result<void> check_new_site(std::string_view site);
// Splits the words at commas and blanks, and checks the patterns.
Result<std::vector<std::string>> parse_allowed_subjects(std::span<const std::string> words);
// Whether `name` is the key's text, or 16 or more leading digits of its fingerprint. Fewer could be matched by trial.
bool names_key(std::string_view name, const PublicKey& key);

enum class SiteUse : std::uint8_t { first_key, another_key };

class DevicesFile {
 public:
  static Result<DevicesFile> lock(const std::string& path);

  // As it was read.
  const DeviceTable& table() const { return table_; }

  // `subjects` come from parse_allowed_subjects(). Returns false if the key is enrolled exactly so already.
  Result<bool> add(const PublicKey& key, const std::string& site, std::span<const std::string> subjects, SiteUse use);
  // Each name is a site or names a key. A site's grants of former names go with its last key. Returns what was removed.
  Result<std::vector<EnrolledDevice>> remove(std::span<const std::string> names);
  // Replaces the subjects of the key that `name` names, or of each key of that site. Returns those devices as they
  // were.
  Result<std::vector<EnrolledDevice>> set_subjects(const std::string& name, std::span<const std::string> subjects);
  // Returns the new content. Writes nothing if nothing has changed.
  Result<DeviceTable> save() const;

 private:
  DevicesFile(LockedFile file, std::string_view bytes, std::string text);
  Result<std::set<PublicKey>> keys_named(std::span<const std::string> names) const;
  std::string encoded() const;

  LockedFile file_;
  TextEncoding encoding_;
  bool has_bom_ = false, has_crlf_ = false, changed_ = false;
  std::string text_;  // UTF-8 with LF
  DeviceTable table_;
  std::set<std::string> added_sites_;
  std::set<std::string> provisional_endings_;  // of the enrolled keys
};

}  // namespace holdfast
