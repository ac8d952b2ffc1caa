# The delivery simulator; main.cc says how to run it.
#
# The scheduler and the uplinks are compiled again, optimized, as one unit each. A mutant of the scheduler replaces only
# delivery_sim_scheduler. Everything else comes from the product's libraries.
file(GLOB scheduler CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/forwarder/delivery/*.cc)
file(GLOB uplink CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/forwarder/uplink/*.cc)
list(FILTER uplink EXCLUDE REGEX "/(metered_socket|network|uplink_config|uplink_store)\\.cc$")
file(GLOB alerts CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/appliance/status/*.cc)
list(FILTER alerts EXCLUDE REGEX "(_answer|/device_report|/forecast|/watch)\\.cc$")
file(GLOB simulator CONFIGURE_DEPENDS *.cc)

add_library(delivery_sim_scheduler OBJECT ${scheduler})
add_library(delivery_sim_uplink OBJECT ${uplink})
add_library(delivery_sim_alerts OBJECT ${alerts})
add_executable(delivery_sim ${simulator})
foreach(target delivery_sim_scheduler delivery_sim_uplink delivery_sim_alerts delivery_sim)
  set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
  target_include_directories(${target} PRIVATE ${CMAKE_SOURCE_DIR})
  target_compile_options(${target} PRIVATE -O2 $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
  target_link_libraries(${target} PRIVATE fmt::fmt)
endforeach()
target_link_libraries(delivery_sim PRIVATE delivery_sim_scheduler delivery_sim_uplink delivery_sim_alerts
                                           holdfast_forwarder)
# The alerts are read rarely. Functions that they do not call may need the rest of the appliance, and are dropped.
target_compile_options(delivery_sim_alerts PRIVATE -O0 -ffunction-sections)
target_link_options(delivery_sim PRIVATE LINKER:--gc-sections)
# The simulator defines Spool, MeteredSocket and UplinkStore itself. The linker takes the first definition.
target_link_options(delivery_sim PRIVATE LINKER:--allow-multiple-definition)
add_dependencies(default_tests delivery_sim)

add_test(NAME delivery_sim COMMAND delivery_sim --seeds 1..1000)
set_tests_properties(delivery_sim PROPERTIES LABELS forwarder TIMEOUT 900 COST 100)
