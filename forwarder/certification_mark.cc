#include "forwarder/certification_mark.h"

#include <fmt/format.h>

namespace holdfast {

std::string certification_mark(std::string_view run, std::uint64_t number) {
  return fmt::format(R"({{"holdfast_certification":"{}","record":{},)", run, number);
}

}  // namespace holdfast
