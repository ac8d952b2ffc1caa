// By what the records of a certification can be told from all others, wherever they are.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

inline constexpr const char* kCertificationHeader = "Holdfast-Certification";  // its value: the run

// What the payload of the n-th record begins with, unless payloads were given. ASCII, without a backslash.
std::string certification_mark(std::string_view run, std::uint64_t number);

}  // namespace holdfast
