// A Readback that also implements this lets `certify` warn before it sends test records that it could not remove.
#pragma once

#include <string>

namespace holdfast {

class RemovalForecast {
 public:
  virtual ~RemovalForecast() = default;
  // Why test records with this subject would stay, and what to do. Empty if they would not, or if that is unknown.
  // `has_sample`: their payload is the user's, so it does not name the run. May connect; changes nothing.
  virtual std::string why_records_would_stay(const std::string& subject, bool has_sample) = 0;
};

}  // namespace holdfast
