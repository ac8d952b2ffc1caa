# With CMAKE_UNITY_BUILD, the sources of a folder are compiled as one translation unit, so shared headers and templates
# are compiled once per folder.

# These files are compiled separately, because each defines a file-local name that a neighbour defines too, or
# needs a module that not every user of its folder links.
set(holdfast_separate_sources
    archive_target
    certification_faults
    certify
    fault_proxy
    file_name
    guarded_connect
    journal
    json
    note
    position_ledger
    record_files
    s3_readback sigv4
    # tests/support
    appliance nats_relay tcp_relay nats_server swift_server wire_upstream)

function(holdfast_group_by_folder target)
  set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
  get_target_property(sources ${target} SOURCES)
  foreach(source ${sources})
    cmake_path(GET source STEM name)
    cmake_path(GET source PARENT_PATH folder)
    cmake_path(RELATIVE_PATH folder)
    string(MAKE_C_IDENTIFIER ${folder} group)
    if(NOT name IN_LIST holdfast_separate_sources)
      set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group})
    endif()
  endforeach()
  if(CMAKE_UNITY_BUILD)
    # GCC treats an included source as a header, and would warn about its file-local types.
    target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
  endif()
endfunction()
