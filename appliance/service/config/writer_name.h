// The name that a gateway gives a target in place of a site. A file target names its temporary files and its archive
// segments after it, so it must differ between processes that run at the same time. It must also come back after a
// restart, because a writer repairs only its own leftovers.
//
// The name is the gateway's, plus the lowest number that no other process on this host has claimed for that target.
#pragma once

#include <string>

#include "spool/fs/posix_file.h"

namespace holdfast {

class WriterName {
 public:
  // The claim ends with the object or the process.
  WriterName(const std::string& gateway, const std::string& target);

  const std::string& text() const { return text_; }

 private:
  Descriptor claim_;
  std::string text_;
};

// "gateway-" and the host's name, as a valid site.
std::string default_gateway_name();

// Empty if it is unknown.
std::string current_host_name();

}  // namespace holdfast
