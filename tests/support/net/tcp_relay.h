// Stands between a client and a server on the loopback and does to their bytes what a bad moment does: refuses,
// swallows everything, lets answers trickle, is slow, or lets a word of the client pass and keeps the answer to it from
// arriving.
//
// Threads: one of its own carries; any may call.
#pragma once

#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

namespace holdfast {

class TcpRelay {
 public:
  explicit TcpRelay(int server_port);
  ~TcpRelay();
  TcpRelay(const TcpRelay&) = delete;
  TcpRelay& operator=(const TcpRelay&) = delete;

  int port() const { return port_; }
  // Read from clients and servers so far.
  std::size_t bytes() const;

  // New connections are closed at once, and those that there are end.
  void refuse(bool refusing);
  // Nothing arrives any more, either way; connections are accepted.
  void swallow(bool swallowing);
  // As a link that is gone: nothing arrives, and nobody acknowledges or refuses anything, a connect included.
  void lose_packets(bool losing);
  // The server's bytes arrive one now and then, for ever.
  void trickle(bool trickling);
  // So many bytes a second reach the server, of all connections together, in packets of a real link's size and with
  // little room on their way. For connections that begin later.
  void slow_down(std::size_t bytes_per_second);
  // As a TCP accelerator: accepts the client's bytes at once, passes them on at this rate, and drops them when the
  // client closes.
  void buffer_deeply(std::size_t bytes_per_second);
  // When the client next says `word`, it reaches the server, and nothing that the server says after that reaches the
  // client, until cut().
  // With `also`, that begins once the client has sent both, in either order.
  void hold_answer_to(std::string word, std::string also = "");
  bool holding() const;  // the server has answered it
  // The next `bytes` that the server says still reach the client; at one more all connections end.
  void cut_after(std::size_t bytes);
  bool cut_is_due() const;  // it has not come to that yet
  // Ends all connections each time that so many more bytes have passed, counting both directions.
  void cut_every(std::size_t bytes);
  // Ends all connections. New ones pass everything.
  void cut();

 private:
  struct Link {
    int client = -1;
    int server = -1;
    std::string up = {};    // to the server
    std::string down = {};  // to the client
    bool deaf = false;      // the client's: its answer is held
    bool over = false;
    std::string tail = {};  // the last bytes from the client, because a word can span two reads
  };

  void run(const std::stop_token& stop);
  void accept_one();
  void pass_time();
  bool receive(int from, std::string& into, std::size_t most);
  void watch_for_words(Link& link, std::size_t from);
  bool carry_up(Link& link);
  bool carry_up_buffered(Link& link);
  bool carry_down(Link& link);
  bool carry_up_to_the_cut(Link& link);
  void end_all();

  const int server_port_;
  int listener_ = -1;
  int port_ = 0;

  mutable std::mutex mutex_;
  std::vector<Link> links_;
  bool refusing_ = false;
  bool swallowing_ = false;
  bool trickling_ = false;
  bool deep_ = false;
  std::size_t per_second_ = 0;                         // 0: as fast as it goes
  double may_pass_ = 0;                                // bytes, by now
  std::chrono::steady_clock::time_point passed_at_{};  // when that was
  std::vector<std::string> words_;
  bool holding_ = false;
  bool losing_ = false;  // and swallowing, then
  std::optional<std::size_t> until_cut_;
  std::size_t bytes_ = 0;
  std::size_t cut_every_ = 0;  // 0: never
  std::size_t next_cut_ = 0;   // a value of bytes_

  std::jthread thread_;  // last: stops first
};

}  // namespace holdfast
