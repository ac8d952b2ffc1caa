#include "appliance/intake/sources/http/request_target.h"

#include <algorithm>

namespace holdfast {

std::string_view query_of(std::string_view target) {
  const std::size_t mark = target.find('?');
  return mark == std::string_view::npos ? std::string_view() : target.substr(mark + 1);
}

std::vector<std::string> take_parameter(std::string& target, std::string_view name) {
  std::vector<std::string> values;
  const std::string_view query = query_of(target);
  if (name.empty() || query.empty()) return values;
  std::string kept = target.substr(0, target.find('?'));
  char separator = '?';
  for (std::size_t start = 0; start <= query.size();) {
    const std::string_view parameter = query.substr(start, query.find('&', start) - start);
    start += parameter.size() + 1;
    const std::string_view spelled = parameter.substr(0, parameter.find('='));
    if (percent_decoded(spelled) == name) {
      const std::string_view value = parameter.substr(std::min(parameter.size(), spelled.size() + 1));
      values.push_back(percent_decoded(value).value_or(std::string(value)));
    } else {
      kept.append(1, separator).append(parameter);
      separator = '&';
    }
  }
  target = std::move(kept);
  return values;
}

}  // namespace holdfast
