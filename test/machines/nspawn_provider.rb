# A Vagrant provider for tests, whose machines are those of site.sh. NSPAWN_SITE is the directory of the site, and Vagrant runs in
# the network namespace of its switch: see run.sh.
require "vagrant"

module NspawnProvider
  SITE = ENV.fetch("NSPAWN_SITE")

  class Config < Vagrant.plugin("2", :config)
  end

  # Container is the machine as this host sees it.
  class Container
    def initialize(machine) = @machine = machine
    def name = @machine.name.to_s
    def root = "#{SITE}/#{name}/root"
    def networks(kind) = @machine.config.vm.networks.filter_map { |type, options| options if type == kind }
    def ip = networks(:private_network).first.fetch(:ip)
    def running? = File.directory?(root)

    def boot
      site("add", ip)
      run("chroot", root, "useradd", "--create-home", "--shell", "/bin/bash", "vagrant")
      run("chroot", root, "install", "-D", "--owner=vagrant", "--mode=600", "-t", "/home/vagrant/.ssh", "/home/admin/.ssh/authorized_keys")
      File.write("#{root}/etc/sudoers.d/vagrant", "vagrant ALL=(ALL) NOPASSWD: ALL\n")
      networks(:forwarded_port).each { |port| forward(port) unless port[:id] == "ssh" }
      site("on")
      @machine.id = name
    end

    def remove
      site("remove")
      @machine.id = nil
    end

    private

    def run(*command) = system(*command, exception: true)
    def site(verb, *arguments) = run("#{__dir__}/site.sh", verb, SITE, name, *arguments)

    # forward sends what this namespace itself connects to on a port of the host on to the machine.
    def forward(port)
      from = "ip daddr #{port[:host_ip] || "127.0.0.1"} tcp dport #{port[:host]}"
      run("nft", "add", "rule", "ip", "forwarded", "output", "#{from} dnat to #{ip}:#{port[:guest]}")
    end
  end

  class Boot
    def initialize(app, _env) = @app = app

    def call(env)
      container = Container.new(env[:machine])
      unless container.running?
        env[:ui].info("Booting with systemd-nspawn at #{container.ip}")
        container.boot
      end
      @app.call(env)
    end
  end

  class Remove
    def initialize(app, _env) = @app = app

    def call(env)
      Container.new(env[:machine]).remove
      @app.call(env)
    end
  end

  class Provider < Vagrant.plugin("2", :provider)
    Builtin = Vagrant::Action::Builtin
    ACTIONS = {
      up: [Builtin::ConfigValidate, Boot, Builtin::Provision, Builtin::SyncedFolders, Builtin::SetHostname,
           [Builtin::WaitForCommunicator, [:running]]],
      provision: [Builtin::ConfigValidate, Builtin::Provision],
      destroy: [Remove],
      ssh: [Builtin::SSHExec],
      ssh_run: [Builtin::SSHRun],
    }.freeze

    def initialize(machine) = @machine = machine

    def action(name)
      steps = ACTIONS[name] or return
      Vagrant::Action::Builder.new.tap { |builder| steps.each { |step| builder.use(*step) } }
    end

    def state
      state = Container.new(@machine).running? ? :running : :not_created
      Vagrant::MachineState.new(state, state.to_s, state.to_s)
    end

    def ssh_info
      return unless state.id == :running

      { host: Container.new(@machine).ip, port: 22, username: "vagrant", private_key_path: "#{SITE}/key" }
    end
  end

  class Plugin < Vagrant.plugin("2")
    name "nspawn"
    provider(:nspawn, parallel: true, box_optional: true, defaultable: true) { Provider }
    config(:nspawn, :provider) { Config }
  end
end
