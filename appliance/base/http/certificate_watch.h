// Warns before a TLS listener's certificate expires. It follows changes to the files as the listener does.
//
// Threads: any. A call may read the files.
#pragma once

#include <mutex>
#include <optional>
#include <string>

#include "appliance/base/alert.h"
#include "appliance/base/http/server_certificate.h"

namespace holdfast {

class CertificateWatch {
 public:
  // An empty `cert` means no TLS.
  CertificateWatch(const std::string& cert, const std::string& key) : path_(cert), certificate_(cert, key) {}

  // By the system's wall clock. Empty also if the files have never been usable, which the listener reports.
  std::optional<Alert> alert();

 private:
  const std::string path_;
  std::mutex mutex_;
  ServerCertificate certificate_;  // guarded by mutex_
};

}  // namespace holdfast
