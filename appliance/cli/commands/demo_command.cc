// `holdfast demo`.

#include <memory>

#include "appliance/base/http/listen_address.h"
#include "appliance/cli/demo/demo.h"
#include "appliance/cli/demo/web_demo.h"
#include "appliance/cli/tree/command_tree.h"

namespace holdfast {

void add_demo_command(CommandTree& tree) {
  const auto options = std::make_shared<DemoOptions>();
  CLI::App* demo = tree.add(tree.root(), "demo", "Run a short demo with an outage and two crashes",
                            "  holdfast demo\n  holdfast demo --messages 100000 --json\n  holdfast demo --web\n"
                            "  holdfast demo --gateway");
  const CLI::Option* messages =
      demo->add_option("--messages", options->messages, "Number of messages to publish; with --web, per outage")
          ->capture_default_str()
          ->check(CLI::Range(100u, 100'000'000u));
  const CLI::Option* web = demo->add_option("--web", "Repeat an outage until interrupted, and serve the status page")
                               ->type_name("[ADDRESS]")
                               ->expected(0, 1)
                               ->check([](const std::string& address) {
                                 const char* problem = address.empty() ? nullptr : listen_rule(address);
                                 return std::string(problem == nullptr ? "" : problem);
                               });
  demo->add_flag("--gateway", options->gateway, "Compare the bytes of direct delivery and of a gateway")
      ->excludes("--web");
  demo->add_flag("--json", options->json, "Print the results as JSON");
  demo->add_flag("--keep", options->keep, "Keep the demo's directory");
  tree.on_run(demo, [options, messages, web] {
    if (web->count() > 0) {
      options->web = web->results().back();
      if (messages->count() == 0) options->messages = kWebDemoMessages;
    }
    return run_demo(*options);
  });
}

}  // namespace holdfast
