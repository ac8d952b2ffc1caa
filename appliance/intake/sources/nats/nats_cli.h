// Commands of the `nats` client for alerts to print. They name the source's server and JetStream domain, because the
// operator's client may point at another one that has a stream and a consumer of the same names. Pure.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

namespace holdfast {

class NatsCli {
 public:
  // A login in `url` is not printed. `domain` may be empty.
  NatsCli(std::string_view url, std::string_view domain);

  // In backticks, with each word quoted for a shell if necessary.
  std::string command(std::initializer_list<std::string_view> words) const;

 private:
  std::string prefix_;
};

}  // namespace holdfast
