// Reads the objects of a target with format = "batches".
#pragma once

#include <gtest/gtest.h>

#include <sstream>
#include <string>
#include <vector>

#include "forwarder/encoding/compression.h"

namespace holdfast {

// An object that is not complete gzip fails the test.
inline std::vector<std::string> batch_lines(ByteView object) {
  const auto content = gunzip(object, 64U << 20);
  EXPECT_TRUE(content);
  std::istringstream text{std::string(as_text(content.value_or(Bytes())))};
  std::vector<std::string> lines;
  for (std::string line; std::getline(text, line);) lines.push_back(line);
  return lines;
}

// The text of a string field that holds no quote, still escaped. Empty if the line lacks it.
inline std::string batch_field(const std::string& line, const std::string& name) {
  const std::string before = '"' + name + "\":\"";
  const std::size_t found = line.find(before), begin = found + before.size();
  return found == std::string::npos ? "" : line.substr(begin, line.find('"', begin) - begin);
}

}  // namespace holdfast
