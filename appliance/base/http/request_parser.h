// Beast's HTTP/1 parser, writing straight into a ServerRequest. Headers keep their order, and trailers are ignored.
// It allocates nothing for a body that is only announced. One parser reads one request. Threads: one.
#pragma once

#include <boost/beast/http/basic_parser.hpp>
#include <boost/beast/version.hpp>

#include "appliance/base/http/http_server.h"
#include "spool/base/ascii.h"

namespace holdfast {

class RequestParser final : public boost::beast::http::basic_parser<true> {
 public:
  // As far as it has been read.
  ServerRequest& request() { return request_; }
  bool is_http_1_0() const { return version_ < 11; }

 private:
  using Text = boost::beast::string_view;
  using ParseError = boost::beast::error_code;
  using FieldName = boost::beast::http::field;

  void on_request_impl(boost::beast::http::verb /*verb*/, Text method, Text target, int version,
                       ParseError& /*error*/) override {
    constexpr std::size_t kUsualFields = 8;
    request_.method += method;
    request_.target += target;
    request_.headers.reserve(kUsualFields);
    version_ = version;
  }
  void on_field_impl(FieldName /*field*/, Text name, Text value, ParseError& /*error*/) override {
    if (is_header_done()) return;
    Header& header = request_.headers.emplace_back();
    header.name += name;
    header.value += trim_ends(value, " \t");
  }
  std::size_t on_body_impl(Text piece, ParseError& /*error*/) override {
    const ByteView bytes = as_bytes(std::string_view(piece));
    request_.body.insert(request_.body.end(), bytes.begin(), bytes.end());
    return bytes.size();
  }
  std::size_t on_chunk_body_impl(std::uint64_t /*remaining*/, Text piece, ParseError& error) override {
    return on_body_impl(piece, error);
  }

  void on_response_impl(int /*status*/, Text /*reason*/, int /*version*/, ParseError& /*error*/) override {}
  void on_header_impl(ParseError& /*error*/) override {}
  void on_body_init_impl(const boost::optional<std::uint64_t>& /*length*/, ParseError& /*error*/) override {}
  void on_chunk_header_impl(std::uint64_t /*size*/, Text /*extensions*/, ParseError& /*error*/) override {}
  void on_finish_impl(ParseError& /*error*/) override {}
#if BOOST_BEAST_VERSION >= 359  // Boost 1.90
  void on_trailer_field_impl(FieldName /*field*/, Text /*name*/, Text /*value*/, ParseError& /*error*/) override {}
#endif

  ServerRequest request_;
  int version_ = 0;
};

}  // namespace holdfast
