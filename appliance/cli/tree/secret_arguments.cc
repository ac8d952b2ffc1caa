#include "appliance/cli/tree/secret_arguments.h"

#include <algorithm>
#include <array>
#include <string_view>

namespace holdfast {

void overwrite_secret_arguments(std::span<char*> arguments) {
  // A NATS URL needs no scheme, and some brokers take a key in the topic.
  constexpr auto kSecretOptions = std::to_array<std::string_view>(
      {"--to", "--from", "--gateway", "--topic", "--enrolment-token", "--notify", "--heartbeat", "--header", "-H"});
  bool is_secret_value = false;
  for (char* argument : arguments) {
    const std::string_view word = argument;
    const std::string_view option = word.substr(0, word.starts_with("--") ? word.find('=') : 2);
    const bool takes_secret = std::ranges::count(kSecretOptions, option) > 0;
    const bool is_secret = is_secret_value || word.find("://") != std::string_view::npos;
    const std::size_t visible = takes_secret ? option.size() : is_secret ? 0 : word.size();
    is_secret_value = takes_secret && option.size() == word.size();
    std::fill(argument + visible, argument + word.size(), '*');
  }
}

}  // namespace holdfast
