# A Sidekiq server with a thread that enqueues. client-process.ts describes the environment and the output.
require 'sidekiq/cli'

$stdout.sync = true
# Sidekiq itself uses deprecated client calls.
Redis.silence_deprecations = true

password = ENV['PASSWORD']
options = {
  url: "#{ENV['CA_FILE'] ? 'rediss' : 'redis'}://#{ENV['MASTER_NAME']}/#{ENV['DATABASE']}",
  password: password,
  sentinels: ENV['SENTINELS'].split(',').map do |address|
    host, port = address.split(':')
    { host: host, port: port.to_i, password: ENV['SENTINEL_PASSWORD'] }
  end
}
options[:ssl_params] = { ca_file: ENV['CA_FILE'] } if ENV['CA_FILE']
options.merge!(connect_timeout: 1, read_timeout: 2) if ENV['TIMEOUTS']

class Work
  include Sidekiq::Worker

  def perform(number)
    $stdout.write("done #{number}\n")
  end
end

def run_load
  $stdout.write("version #{Sidekiq::VERSION}\n")
  0.step do |number|
    Work.perform_async(number)
    $stdout.write("acknowledged #{number}\n")
  rescue StandardError => e
    $stdout.write("failed #{e.inspect}\n")
  ensure
    sleep 0.1
  end
end

Sidekiq.configure_server do |config|
  config.redis = options
  config.logger.level = :warn
  config.on(:startup) { Thread.new { run_load } }
end

Sidekiq::CLI.instance.parse(['--require', File::NULL, '--environment', 'production'])
Sidekiq::CLI.instance.run(boot_app: false)
